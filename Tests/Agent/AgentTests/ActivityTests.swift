// Faults of the network in words, and a node's activity on its way over the channel.

import API
import APIModel
import Agent
import AgentKit
import Control
import Grading
import Primitives
import Succession
import Testing

@Suite struct ActivityTests {
  private let start = Instant(nanoseconds: 1_000_000_000)

  private func node(_ number: Int) -> NodeName { NodeName("n\(number)")! }

  private func deaf(_ hearer: Int, to other: Int) -> LinkStatus {
    LinkStatus(hearer: node(hearer), other: node(other), isHeard: false, loss: nil, roundTrip: nil)
  }

  private func faults(_ links: [LinkStatus], _ sights: [NodeName: NetworkSights] = [:]) -> NetworkFaults {
    var book = NetworkBook()
    for now in [start, start + NetworkBook.patience] { _ = book.note(links, sights: sights, now: now) }
    return book.faults
  }

  @Test func `only a lasting fault is told, once, and so is its end`() {
    var book = NetworkBook()
    var now = start
    var told: [String?] = []
    for isBroken in [true, false, true, true, true, false] {
      told.append(book.note(isBroken ? [deaf(2, to: 1)] : [], sights: [:], now: now).first?.kind)
      now = now + NetworkBook.patience
    }
    #expect(told == [nil, nil, nil, "network_fault", nil, "network_mended"])
  }

  @Test func `broken links are named by their direction, and many are counted`() {
    let back = LinkStatus(hearer: node(1), other: node(2), isHeard: true, loss: 0, roundTrip: nil)
    #expect(
      faults([deaf(2, to: 1), back]).links.map(\.message)[0].hasPrefix(
        "n2 receives no heartbeats from n1, a one-way link"))
    let cut = faults([deaf(2, to: 1), deaf(1, to: 2)]).links.map(\.message)
    #expect(cut.count == 1 && cut[0].hasPrefix("n1 and n2 receive no heartbeats from each other"))
    #expect(
      faults((2...30).map { deaf(1, to: $0) }).links.map(\.message).dropFirst(3) == ["29 links are broken in total"])
  }

  @Test func `a node does not blame the member that it cannot hear`() {
    let told = faults([deaf(1, to: 2), deaf(2, to: 1), deaf(2, to: 3)].known(to: node(1))).links.map(\.message)
    #expect(told.count == 1 && told[0].hasPrefix("n1 receives no heartbeats from n2, a one-way or cut link"))
  }

  @Test func `the sights of another member are known here`() {
    let found = faults([], [node(3): NetworkSights(unicastOnly: [node(1)], claims: ["web": "02:00:5e:00:53:99"])])
    #expect(found.multicast?.hasPrefix("multicast is blocked from n1 to n3") == true)
    #expect(found.claims == ["web": "02:00:5e:00:53:99"])
  }

  @Test func `the largest activity fits into frames and is joined again`() throws {
    let name = String(repeating: "n", count: 128)
    var traffic = TrafficFigures()
    traffic.firstByte = LatencyFigures(counts: Array(repeating: 1, count: LatencyBuckets.count), sumMicroseconds: 1)
    let server = ServerFigures(
      name: name, state: .starting, weight: 1, connections: 1, requests: 1, failures: 0, traffic: traffic)
    let pool = PoolFigures(
      name: name, waiting: 0, queued: 0, queueFull: 0, queueLate: 0, retries: 0, traffic: traffic,
      servers: Array(repeating: server, count: 10))
    let event = APIEvent(
      time: APITime(unixNanoseconds: 0), node: name, kind: "vip_gained", subject: name,
      cause: String(repeating: "c", count: 9_000))
    let whole = NodeActivity(
      node: name, events: Array(repeating: event, count: 99),
      figures: BalancerFigures(taken: 0, pools: Array(repeating: pool, count: 300)))
    #expect(!whole.complete && whole.servers.count == NodeActivity.maximumServerCount)
    #expect(whole.notUp?.count == NodeActivity.maximumServerCount)
    let parts = whole.parts
    for part in parts {
      #expect(
        try MessageCoding.encode(PeerRequests.Message.activity(id: 1, part)).count <= ChannelFrame.maximumByteCount)
    }
    let joined = parts.dropFirst().reduce(into: parts[0]) { $0.append($1) }
    #expect(joined == whole)
  }

  @Test func `the other links of a member that does not hear this node are unknown`() {
    let told = faults([deaf(3, to: 1), deaf(3, to: 2)].known(to: node(1))).links.map(\.message)
    #expect(told.count == 1 && told[0].hasPrefix("n3 receives no heartbeats from n1"))
  }
}
