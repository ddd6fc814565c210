// A node whose sessions return, observed once a second.

import BGP
import Primitives
import Testing

private struct Node {
  var tracker = RejoinTracker()
  var now = Instant(nanoseconds: 0)

  var isWaiting: Bool { tracker.isWaiting(for: [v4], isHolder: false) }
  var withholds: Bool { tracker.withholdsRoutes }

  mutating func pass(_ seconds: Int = 1, session: Bool = true, heard: [Bool], lacksPool: Bool = false) {
    for _ in 0..<seconds {
      now = now + .seconds(1)
      let seen = RejoinTracker.Observation(families: session ? [.v4] : [], heard: heard, lacksPool: lacksPool)
      tracker.follow(seen, detectionTime: .seconds(1), now: now)
    }
  }
}

struct RejoinTrackerTests {
  @Test func `a returning node waits for the voters, and then for its pools`() {
    var node = Node()
    node.pass(60, session: false, heard: [false, false])
    node.pass(2, heard: [false, false], lacksPool: true)
    #expect(node.isWaiting && node.withholds)
    node.pass(5, heard: [true, true], lacksPool: true)
    #expect(node.isWaiting && !node.withholds)
    #expect(!node.tracker.isWaiting(for: [v4], isHolder: true))
    node.pass(heard: [true, true])
    #expect(!node.isWaiting)
    node.pass(heard: [false, false], lacksPool: true)
    #expect(!node.isWaiting && !node.withholds)
  }

  @Test(arguments: [[false, false], [true, false], [true, true]]) func `every wait ends`(heard: [Bool]) {
    var node = Node()
    node.pass(session: false, heard: [false, false])
    node.pass(4, heard: heard, lacksPool: true)
    #expect(!node.withholds && node.isWaiting == heard.contains(true))
    node.pass(6, heard: heard, lacksPool: true)
    #expect(!node.isWaiting)
  }

  @Test(arguments: [[], [true]]) func `a node that misses nothing does not wait`(heard: [Bool]) {
    var node = Node()
    node.pass(session: false, heard: heard)
    #expect(!node.withholds)
    node.pass(heard: heard)
    #expect(!node.isWaiting)
  }
}
