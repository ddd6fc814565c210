// The filter of blocked networks, against a search of their list.

import Primitives
import Routing
import Testing

@Suite struct `The filter of blocks` {
  @Test(arguments: [false, true]) func `agrees with a search after every change`(_ isV6: Bool) throws {
    var random: SeededRandom = SeededRandom(seed: 7)
    func address() -> IPAddress {
      let bits: UInt64 = random.next()
      return isV6
        ? IPAddress(v6High: 0x2001_0db8 << 32 | bits & 0x1_0003, low: bits >> 32 & 0x103)
        : IPAddress(v4: 0xc612_0000 | UInt32(bits & 0x1_0383))
    }
    let lengths: [Int] = isV6 ? [32, 48, 63, 64, 65, 120, 127, 128] : [8, 16, 23, 24, 25, 31, 32]
    let exempt: AddressPrefix = try #require(AddressPrefix(address: address(), length: isV6 ? 128 : 32))
    var (builder, networks): (BlockFilterBuilder, [AddressPrefix]) = (BlockFilterBuilder(), [])
    builder.change(adding: [], removing: [], exempt: [exempt])
    for _ in 0..<300 {
      let length: Int = lengths[Int(random.next() % UInt64(lengths.count))]
      let next: AddressPrefix = try #require(AddressPrefix(address: address(), length: length)).network
      if networks.contains(next) { continue }
      builder.change(adding: [next], removing: networks.count > 3 ? [networks.removeFirst()] : [], exempt: nil)
      networks.append(next)
      let filter: BlockFilter = try #require(builder.filter)
      for client in (0..<20).map({ _ in address() }) {
        let isBlocked: Bool = networks.contains { $0.contains(client) } && client != exempt.address
        #expect(filter.blocks(client) == isBlocked)
        if !isV6 { #expect(filter.blocks(IPAddress(v6High: 0, low: 0xffff << 32 | client.low)) == isBlocked) }
      }
    }
    builder.change(adding: [], removing: networks, exempt: nil)
    #expect(builder.filter == nil)
  }
}
