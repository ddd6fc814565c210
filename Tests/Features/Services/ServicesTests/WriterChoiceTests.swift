// The votes that replace the writer of a pool, and those that do not.

import Primitives
import Services
import Testing

@Suite struct `The choice of a writer` {
  private let names = ["n1", "n2", "n3"].compactMap { NodeName($0) }

  /// Each vote has a letter for each of the servers a, b and c: up, down, leaving or `?`. The first vote is this node's.
  private func writer(after votes: [String], from present: String?) -> String? {
    let now = Instant(nanoseconds: 0)
    let record = present.map {
      WriterRecord(term: Term(counter: 1, node: names[0]), server: $0, cause: "", unixMilliseconds: 0)
    }
    func view(_ vote: String?) -> WriterNode.View {
      let verdicts: [Character: WriterVerdict] = ["u": .up, "d": .down, "l": .leaving, "?": .unknown]
      let servers = vote.map {
        zip(["a", "b", "c"], $0).map { WriterChoice.Server(address: $0, name: $0, verdict: verdicts[$1]!) }
      }
      return WriterNode.View(granters: VoterLists(names), voters: names, servers: servers, unixMilliseconds: 0)
    }
    var nodes = names.map { WriterNode(me: $0, members: names, stored: record, life: 1, now: now) }
    for index in votes.indices.dropFirst() {
      _ = nodes[index].handle(.tick, view(votes[index]), now: now)
      let report = nodes[index].report(for: names[0])
      _ = nodes[0].handle(.report(report, from: names[index]), view(nil), now: now)
    }
    _ = nodes[0].handle(.tick, view(votes[0]), now: now)
    return nodes[0].record?.server
  }

  /// Each phase has a letter for the servers a and b (up, down or replica), and lasts for so many ticks. The writer is a.
  private static let histories: [([(String, Int)], Bool, String)] = [
    ([("uu", 60), ("du", 60)], true, "a"), ([("uu", 60), ("du", 1)], false, "b"), ([("uu", 24), ("du", 1)], true, "b"),
    ([("uu", 60), ("ru", 1)], true, "b"), ([("uu", 60), ("ur", 1), ("du", 1)], true, "b"),
  ]

  @Test(arguments: histories.indices) func `skips a server that was primary beside the writer`(history: Int) {
    let (phases, expectsOnePrimary, expected) = Self.histories[history]
    let record = WriterRecord(term: Term(counter: 1, node: names[0]), server: "a", cause: "", unixMilliseconds: 0)
    var node = WriterNode(me: names[0], members: [names[0]], stored: record, life: 1, now: Instant(nanoseconds: 0))
    for (letters, ticks) in phases {
      let servers = zip(["a", "b"], letters).map { address, letter in
        var server = WriterChoice.Server(address: address, name: address, verdict: letter == "u" ? .up : .down)
        server.isReplica = letter == "r"
        return server
      }
      var view = WriterNode.View(
        granters: VoterLists([names[0]]), voters: [names[0]], servers: servers, unixMilliseconds: 0)
      view.expectsOnePrimary = expectsOnePrimary
      for _ in 0..<ticks { _ = node.handle(.tick, view, now: Instant(nanoseconds: 0)) }
    }
    #expect(node.record?.server == expected)
  }

  @Test(arguments: [
    (["duu", "duu", "uuu"], "b"), (["luu", "luu"], "b"), (["ddu", "ddu", "duu"], "c"),
    // A witness that reaches no server.
    (["duu", "ddd"], "b"),
  ])
  func `replaces a writer that most voters cannot use`(votes: [String], next: String) {
    #expect(writer(after: votes, from: "a") == next)
  }

  @Test(arguments: [
    ["duu", "uuu", "uuu"], ["duu", "uuu"], ["duu", "???"], ["duu"], ["ddd", "ddd", "ddd"], ["uuu", "ddd", "ddd"],
    // A witness that reaches no server gives one member no majority.
    ["duu", "uuu", "ddd"],
    // Only one of the members that see a master has seen the new one.
    ["dud", "ddd", "udd"],
  ])
  func `keeps the writer`(votes: [String]) { #expect(writer(after: votes, from: "a") == "a") }

  @Test func `counts a server as down when its check is never made`() {
    let now = Instant(nanoseconds: 0)
    let view = WriterNode.View(
      granters: VoterLists(names), voters: names, servers: [.init(address: "a", name: "a", verdict: .unknown)],
      unixMilliseconds: 0)
    var node = WriterNode(me: names[0], members: names, stored: nil, life: 1, now: now)
    let reported = (1...30).map { _ in
      _ = node.handle(.tick, view, now: now)
      return node.report(for: names[1]).verdicts?["a"]
    }
    #expect(reported.firstIndex(of: .down) == WriterNode.longestUnknownTickCount - 1 && reported.last == .down)
    #expect(writer(after: ["uuu", "uuu", "ddd"], from: nil) == "a")
  }

  @Test func `ends with one server when two records have the same term`() {
    let now = Instant(nanoseconds: 0)
    let view = WriterNode.View(granters: VoterLists(names), voters: names, servers: [], unixMilliseconds: 0)
    var nodes = zip(names, ["a", "b"]).map { name, server in
      let record = WriterRecord(term: Term(counter: 1, node: names[0]), server: server, cause: "", unixMilliseconds: 0)
      return WriterNode(me: name, members: Array(names.prefix(2)), stored: record, life: 1, now: now)
    }
    for (receiver, sender) in [(1, 0), (0, 1)] {
      let event = WriterNode.Event.report(nodes[sender].report(for: names[receiver]), from: names[sender])
      _ = nodes[receiver].handle(event, view, now: now)
    }
    #expect(nodes.map(\.record?.server) == ["b", "b"])
  }

  @Test func `waits for the first checks, and then goes by the file's order`() {
    #expect(writer(after: ["?uu", "uuu"], from: nil) == nil)
    #expect(writer(after: ["uuu", "uuu"], from: nil) == "a")
  }
}
