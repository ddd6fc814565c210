// One node of a service under test: events go in, and what it does is kept. The others are played by the test.

import Primitives
import Services

struct Stage {
  var node: ServiceNode
  var now = Instant(nanoseconds: 1_000_000_000)
  /// Of the last event.
  var effects: [ServiceEffect] = []

  init(_ name: String, _ setup: ServiceSetup, voter: RecordVoter = RecordVoter(), faults: ServiceFaults = []) {
    node = ServiceNode(Primitives.NodeName(name)!, setup, voter: voter, faults: faults)
    tell(.tick)
  }

  mutating func tell(_ event: ServiceEvent) { effects = node.handle(event, now: now) }

  mutating func wait(_ span: TimeSpan) {
    now = now + span
    tell(.tick)
  }

  /// The hook that runs, if any.
  var hook: Hook? { node.copy.running }

  /// The hook that runs ends, and the next one begins.
  mutating func end(_ outcome: HookOutcome = .done, _ report: CopyReport? = nil) {
    if let hook { tell(.hookEnded(hook, outcome, report)) }
  }

  /// Ends looks with `report`, until something else runs, or nothing.
  mutating func look(_ report: CopyReport) {
    for _ in 0..<20 where hook == .check { end(.done, report) }
  }

  /// Does for a while whatever the node asks for; the database looks like `report` all the time.
  mutating func work(_ report: CopyReport) {
    for _ in 0..<12 {
      end(.done, hook == .check ? report : nil)
      wait(.milliseconds(25))
    }
  }

  /// The term in which this node stands or leads.
  var term: Term? { node.voter.promised }

  /// Another voter answers the seal, with what its copy holds.
  mutating func answer(_ name: String, record: StampedRecord? = nil, _ report: CopyReport?) {
    guard let term else { return }
    tell(.message(.sealed(term, record: record), from: Primitives.NodeName(name)!))
    if let report { tell(.message(.copy(term, report), from: Primitives.NodeName(name)!)) }
  }

  /// Another voter writes what this node has written itself.
  mutating func write(_ name: String) {
    if let stamp = node.voter.accepted?.stamp { tell(.message(.written(stamp), from: Primitives.NodeName(name)!)) }
  }
}

extension ServiceNode {
  enum View { case following, standing, promoting, leading }
  var view: View {
    switch phase {
    case .following: .following
    case .standing: .standing
    case .leading(let leadership): leadership.isOpen ? .leading : .promoting
    }
  }
}
