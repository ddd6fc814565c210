// Receives chosen frames before the firewall and the check for martian sources see them.

internal import CLinux
internal import Glibc
package import Primitives

extension PacketSocket {
  /// Of classic BPF.
  package typealias Instruction = (code: UInt16, ifTrue: UInt8, ifFalse: UInt8, value: UInt32)

  /// The kernel limits a filter's size. With more senders than this, the filter admits all of them.
  private static let maximumSenderCount: Int = 300

  /// From now on, frames of this EtherType arrive from all interfaces if they have these 16-bit values at these offsets.
  package borrowing func watch(etherType: UInt16, fields: [Int: UInt16]) throws(SystemError) {
    let (loadHalf, jumpIfEqual, keep): (UInt16, UInt16, UInt16) = (0x28, 0x15, 0x06)
    var code: [Instruction] = []
    for (offset, value) in fields {
      code.append((loadHalf, 0, 0, UInt32(offset)))
      code.append((jumpIfEqual, 1, 0, UInt32(value)))
      code.append((keep, 0, 0, 0))
    }
    code.append((keep, 0, 0, .max))
    try attach(code, etherType: etherType)
  }

  /// From now on, these senders' datagrams, SYNs and resets arrive if they are for `firstPort` or a higher one. They arrive
  /// before the kernel gate sees them. Only the last 32 bits of an address count.
  package borrowing func watchResponses(of senders: Set<IPAddress>, toPortsFrom firstPort: UInt16) throws(SystemError) {
    let (loadWord, loadHalf, loadByte, keep): (UInt16, UInt16, UInt16, UInt16) = (0x20, 0x28, 0x30, 0x06)
    let (jump, ifEqual, ifAtLeast, ifAnySet): (UInt16, UInt16, UInt16, UInt16) = (0x05, 0x15, 0x35, 0x45)
    let (drop, accept): (Instruction, Instruction) = ((keep, 0, 0, 0), (keep, 0, 0, .max))
    let (packetType, allEtherTypes, fragment, synOrReset): (UInt32, UInt16, UInt32, UInt32) = (0xffff_f004, 3, 44, 6)
    // It ends with the sender's address in the accumulator. An IPv6 fragment has its port elsewhere, so it skips the tests.
    func test(protocolAt: UInt32, senderAt: UInt32, portsAt: UInt32) -> [Instruction] {
      [
        (loadByte, 0, 0, protocolAt), (ifEqual, 6, 0, fragment), (ifEqual, 2, 0, UInt32(IPPROTO_UDP)),
        (loadByte, 0, 0, portsAt + 13), (ifAnySet, 0, 2, synOrReset),
        (loadHalf, 0, 0, portsAt + 2), (ifAtLeast, 1, 0, UInt32(firstPort)), drop, (loadWord, 0, 0, senderAt),
      ]
    }
    let v6: [Instruction] = [(ifEqual, 1, 0, 0x86dd), drop] + test(protocolAt: 20, senderAt: 34, portsAt: 54)
    let v4: [Instruction] = test(protocolAt: 23, senderAt: 26, portsAt: 34) + [(jump, 0, 0, UInt32(v6.count))]
    var code: [Instruction] = [(loadWord, 0, 0, packetType), (ifEqual, 1, 0, 0), drop, (loadHalf, 0, 0, 12)]
    code.append((ifEqual, 0, UInt8(v4.count), 0x0800))
    code += v4 + v6
    for sender in senders.prefix(Self.maximumSenderCount) {
      code += [(ifEqual, 0, 1, UInt32(truncatingIfNeeded: sender.low)), accept]
    }
    code.append(senders.count > Self.maximumSenderCount ? accept : drop)
    try attach(code, etherType: allEtherTypes)
  }

  borrowing func attach(_ code: [Instruction], etherType: UInt16) throws(SystemError) {
    let raw = descriptor.raw
    try descriptor.attachFilter(code, "filter frames")
    // A sockaddr_ll.
    let address = [UInt16(AF_PACKET), etherType.bigEndian] + [UInt16](repeating: 0, count: 8)
    try checkedCall("receive frames") {
      address.withUnsafeBytes { bind(raw, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count)) }
    }
  }
}

extension FileDescriptor {
  /// Replaces a socket's filter. An error names `operation`.
  borrowing func attachFilter(_ code: [PacketSocket.Instruction], _ operation: String) throws(SystemError) {
    let raw = self.raw
    try checkedCall(operation) {
      code.withUnsafeBufferPointer { code in
        // A sock_fprog.
        withUnsafeBytes(of: (UInt16(code.count), code.baseAddress)) {
          setsockopt(raw, SOL_SOCKET, SO_ATTACH_FILTER, $0.baseAddress, socklen_t($0.count))
        }
      }
    }
  }
}
