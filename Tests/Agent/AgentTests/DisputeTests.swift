// Two holders of a VIP, and members with another key: what every node makes of what it knows.

import API
import Agent
import AgentKit
import Control
import Primitives
import Testing

@Suite struct DisputeTests {
  private let n1 = NodeName("n1")!, n2 = NodeName("n2")!, n3 = NodeName("n3")!

  private func member(
    _ name: NodeName, _ state: MemberStatus.State = .alive, _ reason: RefusedMember.Reason? = nil
  ) -> MemberStatus {
    MemberStatus(
      name: name, state: state, draining: false, roundTrip: nil, lossIn: nil, lossOut: nil, lastHeardAgo: nil,
      configurationDigest: nil, intentsDigest: nil, softwareVersion: nil,
      refused: reason.map { RefusedMember($0, lasting: .seconds(10)) })
  }

  private func view(holder: NodeName, own: NodeName, rivals: [NodeName] = [], _ members: [MemberStatus]) -> NodeView {
    var view = NodeView()
    view.elector = ElectorStatus(
      vips: [
        VIPStatus(
          name: "web", holder: holder, role: holder == own ? .holder : .candidate, sinceUnixNanoseconds: 1, cause: "",
          ineligible: nil, rivals: rivals)
      ], members: members, dropped: [:], worstStall: .zero, detectionTime: .zero, warnings: [])
    return view
  }

  private let start = Instant(nanoseconds: 1_000_000_000_000)

  /// The book after the dispute has lasted.
  private func disputes(
    _ view: NodeView, _ node: NodeName, _ reports: [NodeReport] = []
  ) -> (book: DisputeBook, events: [DisputeBook.Event]) {
    var book = DisputeBook()
    var events: [DisputeBook.Event] = []
    for second in 0...4 {
      let now = start + .seconds(Int64(second))
      let received = reports.map { ($0.node, NodeReport.Received(report: $0, at: now)) }
      events += book.note(
        view, node: node, reports: Dictionary(received, uniquingKeysWith: { $1 }), now: now)
      if second < 3 { #expect(book.disputes.isEmpty, "a handover looks like that for a moment") }
    }
    return (book, events)
  }

  @Test func `every node names both holders and the member with the other key`() {
    let first = disputes(
      view(holder: n1, own: n1, rivals: [n3], [member(n1), member(n2), member(n3, .dead, .otherKey)]), n1)
    #expect(
      first.book.disputes.map(\.words) == ["n1 and n3 both hold VIP web: n3 signs with a different key than this node"])
    #expect(first.events.map(\.kind) == ["key_differs", "two_holders"])
    #expect(first.events[0].subject == "n3")
    let second = disputes(
      view(holder: n1, own: n2, rivals: [n3], [member(n1), member(n2), member(n3, .dead, .otherKey)]), n2)
    #expect(second.book.disputes == first.book.disputes)
    let third = disputes(
      view(
        holder: n3, own: n3, rivals: [n1], [member(n1, .dead, .otherKey), member(n2, .dead, .otherKey), member(n3)]),
      n3)
    let words = "n1 and n3 both hold VIP web: this node signs with a different key than n1 and n2"
    #expect(third.book.disputes.map(\.words) == [words])
    #expect(third.events[0].subject == "n3", "the odd one out is named, by itself too")
  }

  @Test func `a node that hears no heartbeat knows the other holder by the agents' channel`() {
    let found = disputes(
      view(holder: n3, own: n3, [member(n1, .dead), member(n2, .dead), member(n3)]), n3,
      [NodeReport(node: n1, intentsDigest: 0, vipsHeld: ["web"]), NodeReport(node: n2, intentsDigest: 0, vipsHeld: [])])
    #expect(found.book.disputes.map(\.words) == ["n1 and n3 both hold VIP web: n3 receives no heartbeats from n1"])
    var relay = NodeReport(node: n1, intentsDigest: 0, vipsHeld: ["web"])
    relay.rivals = ["web": [n3]]
    let told = disputes(view(holder: n1, own: n2, [member(n1), member(n2), member(n3, .dead)]), n2, [relay])
    #expect(told.book.disputes.map(\.holders) == [[n1, n3]], "what one node hears all know")
  }

  @Test func `all nodes say in the same words which addresses the files give a VIP`() {
    func difference(_ node: NodeName, _ own: String, _ others: [NodeName], _ told: [NodeName: [String]]) -> String {
      let vip = VIPStatus(
        name: "web", holder: n1, role: .idle, sinceUnixNanoseconds: 1, cause: "", ineligible: nil,
        otherAddresses: others)
      return AddressDifference(vip, node: node, own: [own], alive: [n1, n2, n3], told: told).words
    }
    let (old, new) = ("192.0.2.100/24", "192.0.2.101/24")
    let words = "the configurations give VIP web different addresses: \(old) on n1 and n3, \(new) on n2"
    #expect(difference(n1, old, [n2], [n2: [new]]) == words)
    #expect(difference(n2, new, [n1, n3], [n1: [old], n3: [old]]) == words)
    #expect(difference(n3, old, [n2], [:]).hasSuffix("others on n2"), "an agent that is not connected")
  }

  @Test func `a dispute ends with its evidence, and that is an event`() {
    var (book, _) = disputes(view(holder: n1, own: n1, rivals: [n3], [member(n1), member(n3)]), n1)
    let events = book.note(
      view(holder: n1, own: n1, [member(n1), member(n3)]), node: n1, reports: [:], now: start + .seconds(5))
    #expect(book.disputes.isEmpty)
    #expect(events.map { "\($0.kind) \($0.subject): \($0.cause)" } == ["one_holder web: n1 is the only holder"])
  }
}
