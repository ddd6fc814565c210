// The TXT values of ACME on their way through two sites of two nodes each.

import Primitives
import Sites
import Testing

private let value = String(repeating: "v", count: 43)

/// Nodes 0 and 2 are the speakers.
private struct Network {
  var relays = Array(repeating: ChallengeRelay(), count: 4)
  var now = Instant(nanoseconds: 0)

  func view(_ node: Int) -> ChallengeRelay.View {
    func name(_ node: Int) -> NodeName { NodeName("n\(node % 2)")! }
    return .init(
      node: name(node), site: SiteID("\(node / 2)"), otherSites: [SiteID("\(1 - node / 2)")], speaker: name(0),
      members: [name(node + 1)])
  }

  mutating func run(seconds: Int, origin: Int, wanted: [String] = [value], deaf: Int? = nil) {
    for _ in 0..<seconds * 10 {
      now = now + .milliseconds(100)
      for node in 0..<4 {
        var queue = relays[node].step(wanted: node == origin ? wanted : [], view(node), now: now).map { (node, $0) }
        while let (from, sending) = queue.popLast() {
          let to = if case .member = sending.to { from ^ 1 } else { from ^ 2 }
          if to != deaf { queue += relays[to].receive(sending.message, view(to), now: now).map { (to, $0) } }
        }
      }
    }
  }

  func confirmed(at node: Int) -> Int { relays[node].sitesHolding(value, view(node), now: now).count }
}

@Suite struct ChallengeRelayTests {
  @Test(arguments: [0, 1]) func `a value is confirmed only when all nodes have it, and then expires`(origin: Int) {
    for deaf in 0..<4 where deaf != origin {
      var network = Network()
      network.run(seconds: 3, origin: origin, deaf: deaf)
      #expect(network.confirmed(at: origin) < 2)
      network.run(seconds: 2, origin: origin)
      #expect(network.confirmed(at: origin) == 2)
      #expect(network.relays.allSatisfy { $0.values == [value] })
      network.run(seconds: 11, origin: origin, wanted: [])
      #expect(network.relays.allSatisfy { $0.values.isEmpty })
    }
  }

  @Test func `a value beyond the limit stays unconfirmed`() {
    var network = Network()
    network.run(seconds: 2, origin: 0, wanted: (0..<ChallengeRelay.mostValues).map { "\($0)" } + [value])
    #expect(network.confirmed(at: 0) == 0)
  }

  @Test func `a message is read whole or not at all, and is no message of the link`() {
    let message = ChallengeMessage(.offer, site: SiteID("a"), sender: NodeName("n1")!, value: value)
    let bytes = message.bytes
    #expect(bytes.prefix(5) == [0x41, 0x66, 0x43, 1, 1])
    #expect(ChallengeMessage((bytes + [9])[...]) == message)
    #expect(bytes.indices.allSatisfy { ChallengeMessage(bytes.prefix($0)) == nil })
    #expect(SiteMessage(bytes[...]) == nil)
  }
}
