// The protocol level in heartbeats, and the flag that release 0.3.0 reads instead.

import ClusterNode
import Membership
import Primitives
import Testing
import Wire

@Suite struct `The protocol level in heartbeats` {
  private static func signed(_ datagram: [UInt8], level: UInt8) -> [UInt8] {
    var (bytes, tag) = (Array(datagram.dropLast(16)), [UInt8](repeating: 0, count: 16))
    bytes[5] = level
    bytes.withUnsafeBytes { body in tag.withUnsafeMutableBytes { PlainAuthenticator().sign(body, into: $0) } }
    return bytes + tag
  }

  private func view(of member: Int, at viewer: Int, _ bench: Bench) -> MemberView {
    var status = StatusSnapshot()
    bench.nodes[viewer]!.node.snapshot(into: &status, now: bench.now)
    return status.members[bench.index(member).value]
  }

  @Test func `reaches the peers`() {
    var bench = Bench(count: 2)
    bench.run(.milliseconds(500))
    #expect(view(of: 1, at: 0, bench).level == .current && view(of: 0, at: 0, bench).level == .current)
  }

  @Test(arguments: [0, 255] as [UInt8]) func `never keeps a member from counting`(level: UInt8) {
    var bench = Bench(count: 2)
    bench.changes = { Self.signed($0, level: level) }
    bench.run(.milliseconds(500))
    let peer = view(of: 1, at: 0, bench)
    #expect(peer.level.rawValue == level && peer.state == .alive && bench.holders() == [0])
  }

  @Test(arguments: [false, true]) func `comes with flag 16, by which release 0.3.0 knows a relay`(keeps: Bool) throws {
    var bench = Bench(count: 1, gated: true, keepsConnections: keeps)
    bench.run(.milliseconds(500))
    let (bytes, hash) = (bench.sent[0], StableHash.hash("web"))
    let name = withUnsafeBytes(of: hash.bigEndian) { Array($0) }
    let entry = try #require(bytes.indices.first { bytes[$0...].starts(with: name) })
    #expect(bytes[entry + 11] & 16 == (keeps ? 16 : 0))
  }
}
