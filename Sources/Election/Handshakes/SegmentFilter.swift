// The programs of classic BPF by which the kernel copies only the sampled segments. Offsets count from the IP header.

package import Primitives

package struct SegmentFilter: Equatable, Sendable {
  package typealias Instruction = (code: UInt16, ifTrue: UInt8, ifFalse: UInt8, value: UInt32)

  private enum Operation: UInt16 {
    case loadWord = 0x20, loadByte = 0x30, loadConstant = 0x00, loadIndexedHalf = 0x48, loadIndexedByte = 0x50
    case setIndex = 0x01, setIndexToHeaderLength = 0xb1, copyToIndex = 0x07, store = 0x02, restore = 0x60
    case and = 0x54, shift = 0x74, shiftByIndex = 0x7c
    case jump = 0x05, ifEqual = 0x15, ifAnySet = 0x45, keep = 0x06

    func callAsFunction(_ value: UInt32 = 0, then ifTrue: Int = 0, else ifFalse: Int = 0) -> Instruction {
      (rawValue, UInt8(ifTrue), UInt8(ifFalse), value)
    }
  }

  /// A jump is at most 255 instructions long, and each address costs every packet one comparison.
  package static let maximumAddressCount: Int = 64
  /// The kernel's data about a packet is at these offsets.
  private static let etherType: UInt32 = 0xffff_f000
  private static let packetType: UInt32 = 0xffff_f004
  private static let drop: Instruction = Operation.keep(0)

  private let addresses: [IPAddress]
  private let muted: [UInt32]

  package init(addresses: [IPAddress], _ sample: FlowSample) {
    precondition(addresses.count <= Self.maximumAddressCount, "the caller limits the addresses")
    (self.addresses, muted) = (addresses.sorted(), sample.muted)
  }

  /// Keeps the clients' segments.
  package func arrivals(_ family: IPAddress.Family) -> [Instruction] {
    Self.require(.loadWord, Self.packetType, is: 0) + tcp(family, addressAt: family == .v4 ? 16 : 36)
      + sampled(portAt: 0)
  }

  /// Keeps this host's SYN-ACKs.
  package var replies: [Instruction] {
    let (outgoing, synAck): (UInt32, UInt32) = (4, 0x12)
    let v6: [Instruction] = Self.require(.loadWord, Self.etherType, is: 0x86dd) + tcp(.v6, addressAt: 20)
    let v4: [Instruction] = tcp(.v4, addressAt: 12) + [Operation.jump(UInt32(v6.count))]
    var code: [Instruction] = Self.require(.loadWord, Self.packetType, is: outgoing)
    code += [Operation.loadWord(Self.etherType), Operation.ifEqual(0x0800, else: v4.count)]
    code += v4 + v6
    code.append(Operation.loadIndexedByte(13))
    return code + Self.require(.and, synAck, is: synAck) + sampled(portAt: 2)
  }

  /// Keeps one byte of each datagram to `target`, unless it comes from one of the addresses.
  package func datagrams(to target: Endpoint) -> [Instruction] {
    let family: IPAddress.Family = target.address.family
    let words: [UInt32] = addresses.filter { $0.family == family }.map { UInt32(truncatingIfNeeded: $0.low) }
    var code: [Instruction] = Self.require(.loadWord, Self.packetType, is: 0)
    code += Self.require(.loadWord, family == .v4 ? 16 : 36, is: UInt32(truncatingIfNeeded: target.address.low))
    code.append(Operation.loadWord(family == .v4 ? 12 : 20))
    for word in words { code += [Operation.ifEqual(word, else: 1), Self.drop] }
    code += Self.transport(17, family) + Self.require(.loadIndexedHalf, 2, is: UInt32(target.port))
    return code + [Operation.keep(1)]
  }

  private static func require(_ operation: Operation, _ operand: UInt32, is value: UInt32) -> [Instruction] {
    [operation(operand), Operation.ifEqual(value, then: 1), drop]
  }

  /// It compares the last 32 bits of the addresses, and leaves the offset of TCP's header in the index.
  private func tcp(_ family: IPAddress.Family, addressAt offset: UInt32) -> [Instruction] {
    let words: [UInt32] = addresses.filter { $0.family == family }.map { UInt32(truncatingIfNeeded: $0.low) }
    var code: [Instruction] = [Operation.loadWord(offset)]
    code += words.enumerated().map { Operation.ifEqual($1, then: words.count - $0) }
    code.append(Self.drop)
    return code + Self.transport(6, family)
  }

  private static func transport(_ number: UInt32, _ family: IPAddress.Family) -> [Instruction] {
    let code: [Instruction] = Self.require(.loadByte, family == .v4 ? 9 : 6, is: number)
    guard family == .v4 else { return code + [Operation.setIndex(40)] }
    // A later fragment has no ports.
    return code + [Operation.loadWord(4)] + Self.require(.and, 0x1fff, is: 0) + [Operation.setIndexToHeaderLength()]
  }

  /// It looks up the port's bit as `FlowSample.contains` does.
  private func sampled(portAt offset: UInt32) -> [Instruction] {
    var code: [Instruction] = [
      Operation.loadIndexedHalf(offset), Operation.shift(1), Operation.store(), Operation.and(31),
      Operation.copyToIndex(),
      Operation.restore(),
    ]
    code += Self.choose(among: muted[...], skipping: 0)
    return code + [
      Operation.shiftByIndex(), Operation.ifAnySet(1, else: 1), Self.drop,
      Operation.keep(UInt32(Segment.readByteCount)),
    ]
  }

  /// A binary search by the slot's upper bits loads one word, and then jumps over `rest` further instructions.
  private static func choose(among words: ArraySlice<UInt32>, skipping rest: Int) -> [Instruction] {
    let (first, half): (UInt32, Int) = (words[words.startIndex], words.count / 2)
    if words.allSatisfy({ $0 == first }) { return [Operation.loadConstant(first), Operation.jump(UInt32(rest))] }
    let upper: [Instruction] = choose(among: words.suffix(half), skipping: rest)
    let lower: [Instruction] = choose(among: words.prefix(half), skipping: rest + upper.count)
    return [Operation.ifAnySet(UInt32(half * 32), then: lower.count)] + lower + upper
  }
}
