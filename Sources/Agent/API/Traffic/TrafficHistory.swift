// The last hour of each member's traffic, in steps of 10 s. Steps are numbered by the time of day, as events are, so members can
// exchange them in any order and any number of times. A step without traffic takes no memory.

internal import APIModel
package import Control
package import Primitives

package struct TrafficHistory: Sendable {
  package typealias Step = Int64

  package struct Entry: Codable, Equatable, Sendable {
    package var step: Step
    package var tally: TrafficTally

    package init(step: Step, tally: TrafficTally) { (self.step, self.tally) = (step, tally) }
  }

  package static let stepLength: TimeSpan = .seconds(10)
  /// Steps that are further from the present are dropped.
  package static let stepCount: Int64 = 360
  /// The traffic of further members is ignored until an earlier one has had none for an hour.
  package static let maximumMemberCount: Int = 65
  /// A step is shown this long after its end. A balancer with thousands of servers reports only that often.
  package static let settlingTime: TimeSpan = .seconds(5)

  private var members: [NodeName: [Step: TrafficTally]] = [:]
  private var prunedAt: Step?

  package init() {}

  package var nodes: [NodeName] { members.keys.sorted() }

  /// Oldest first.
  package func entries(of node: NodeName) -> [Entry] {
    (members[node] ?? [:]).map { Entry(step: $0.key, tally: $0.value) }.sorted { $0.step < $1.step }
  }

  /// Adds a sample of this node's balancer, and returns the changed steps. Times are Unix nanoseconds.
  package mutating func record(_ sample: TrafficSample, of node: NodeName, now: Int64) -> [Entry] {
    let step: Step = Self.step(at: now)
    // A sample across the start of a step is divided, or even traffic would give a jagged line.
    let elapsed: Int64 = now - step * Self.stepLength.nanoseconds
    let share: Double = max(0, 1 - Double(elapsed) / Double(max(1, sample.span.nanoseconds)))
    func part(_ count: UInt64) -> UInt64 { min(count, UInt64(exactly: (Double(count) * share).rounded()) ?? count) }
    var late: TrafficTally = sample.tally
    let early: TrafficTally = TrafficTally(
      requests: part(late.requests), errors: part(late.errors), refusals: part(late.refusals),
      latencies: late.latencies.map { UInt32(part(UInt64($0))) })
    late.requests -= early.requests
    late.errors -= early.errors
    late.refusals -= early.refusals
    late.latencies = zip(late.latencies, early.latencies).map { $0 - $1 }
    let parts: [Entry] = (share > 0 ? [Entry(step: step - 1, tally: early)] : []) + [Entry(step: step, tally: late)]
    let sums: [Entry] = parts.map { entry in
      var sum: Entry = entry
      sum.tally.add(members[node]?[entry.step] ?? TrafficTally())
      return sum
    }
    merge(sums, of: node, now: now)
    return sums
  }

  /// A step's counts only grow, so the larger of two versions is the later one.
  package mutating func merge(_ entries: [Entry], of node: NodeName, now: Int64) {
    let present: Step = Self.step(at: now)
    // Another member's clock may be ahead.
    let kept: ClosedRange<Step> = present - Self.stepCount - 1...present + Self.stepCount
    if exchange(&prunedAt, with: present) != present {
      members = members.mapValues { $0.filter { kept.contains($0.key) } }.filter { !$0.value.isEmpty }
    }
    guard members[node] != nil || members.count < Self.maximumMemberCount else { return }
    for entry in entries where kept.contains(entry.step) && entry.tally.latencies.count <= TrafficTally.classCount {
      if let known: TrafficTally = members[node]?[entry.step], Self.size(known) > Self.size(entry.tally) { continue }
      members[node, default: [:]][entry.step] = entry.tally
    }
  }

  /// The sums over all members. They begin with the first traffic, or at `started` if that is earlier.
  package func points(started: Int64, now: Int64) -> [ClusterTraffic.Point] {
    let end: Step = Self.step(at: now - Self.settlingTime.nanoseconds)
    let first: Step = members.values.reduce(Self.step(at: started)) { min($0, $1.keys.min() ?? $0) }
    return stride(from: max(first, end - Self.stepCount), to: end, by: 1).map { step in
      var sum: TrafficTally = TrafficTally()
      for steps in members.values { if let tally: TrafficTally = steps[step] { sum.add(tally) } }
      return ClusterTraffic.Point(APITime(unixNanoseconds: step * Self.stepLength.nanoseconds), sum)
    }
  }

  private static func step(at time: Int64) -> Step { time / stepLength.nanoseconds }

  private static func size(_ tally: TrafficTally) -> UInt64 {
    tally.latencies.reduce(tally.requests &+ tally.errors &+ tally.refusals) { $0 &+ UInt64($1) }
  }
}
