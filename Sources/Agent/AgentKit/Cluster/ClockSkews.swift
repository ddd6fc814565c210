// The other members' clocks, by the time of day in their reports. Each is kept relative to this node's boot clock, so a step of
// this node's time of day changes nothing here, and shows at once.

package import APIModel
package import Primitives

package struct ClockSkews: Sendable {
  /// Less may be a report that had to wait.
  package static let limit: TimeSpan = .seconds(5)
  /// A disconnected member's clock is ignored after this time.
  private static let memory: TimeSpan = .seconds(86_400)
  /// From 1970 to 2240. Other times are ignored, so no difference overflows.
  private static let plausible: Range<Int64> = 0..<8_520_000_000_000_000_000

  private struct Peer {
    var last: ClockReading
    var before: ClockReading
    var isConnected: Bool = true

    /// A report that waits makes its sender's clock look late, so the later of two counts.
    func ahead(of now: ClockReading) -> TimeSpan { max(last.ahead(of: now), before.ahead(of: now)) }
  }

  private var peers: [NodeName: Peer] = [:]
  /// The clock of the last majority of two or more. One member's clock never gets here, or its error would outlast the correction.
  private var agreed: ClockReading?

  package init() {}

  /// True while no other member's clock is known.
  package var isAlone: Bool { peers.isEmpty }

  /// Takes the result of `followMajority` from before a restart, or forgets it with nil.
  package mutating func restore(unixNanoseconds: Int64?, now: ClockReading) {
    agreed = unixNanoseconds.flatMap {
      Self.plausible.contains($0) ? ClockReading(unixNanoseconds: $0, boot: now.boot) : nil
    }
  }

  /// Returns the time by the last majority's clock. A new majority may also set that clock back.
  package mutating func followMajority(now: ClockReading) -> Int64? {
    let time: ClusterTime = time(at: now)
    if time.majorityCount > 1 { agreed = ClockReading(unixNanoseconds: time.strictUnixNanoseconds, boot: now.boot) }
    return agreed.map { now.unixNanoseconds + $0.ahead(of: now).nanoseconds }
  }

  package mutating func note(_ node: NodeName, unixNanoseconds: Int64, now: ClockReading) {
    guard Self.plausible.contains(unixNanoseconds) else { return }
    let told: ClockReading = ClockReading(unixNanoseconds: unixNanoseconds, boot: now.boot)
    peers[node] = Peer(last: told, before: peers[node].flatMap { $0.isConnected ? $0.last : nil } ?? told)
  }

  package mutating func disconnect(_ node: NodeName) { peers[node]?.isConnected = false }

  /// Of the connected members.
  package func ahead(of now: ClockReading) -> [NodeName: TimeSpan] {
    peers.filter(\.value.isConnected).mapValues { $0.ahead(of: now) }
  }

  package func time(at now: ClockReading) -> ClusterTime {
    let absent: [Peer] = peers.values.filter { !$0.isConnected && now.boot - $0.last.boot < Self.memory }
    return ClusterTime(
      now, others: Array(ahead(of: now).values), absent: absent.map { $0.ahead(of: now) },
      agreed: agreed?.ahead(of: now) ?? .zero)
  }

  /// For `status` on `node`. A clock that differs by less than the tolerance only warns.
  package func conditions(on node: NodeName, now: ClockReading) -> [Condition] {
    func condition(_ subject: NodeName, _ ahead: TimeSpan, _ rest: String, remedy: String = "") -> Condition {
      let span: String = Elapsed.words(Double(abs(ahead.milliseconds)))
      return Condition(
        as: abs(ahead.nanoseconds) < ClusterTime.tolerance.nanoseconds ? .warning : .degraded, .clockSkew,
        .node(subject.text), "the clock of \(subject) is \(span) \(ahead > .zero ? "ahead of" : "behind") \(rest)",
        remedy: "run NTP on every node" + remedy)
    }
    let time: ClusterTime = time(at: now)
    if time.isOutvoted {
      return [
        condition(node, .zero - time.offset, "the majority's: it ranks last for VIPs, and orders no certificates")
      ]
    }
    if time.lag >= ClusterTime.tolerance {
      return [
        condition(
          node, .zero - time.lag, "the last majority's: invitations expire by that clock",
          remedy: "; if this clock is right, stop the agent and delete clock.json in its state directory")
      ]
    }
    let far: [NodeName: TimeSpan] = ahead(of: now).filter { abs($1.nanoseconds) >= Self.limit.nanoseconds }
    return far.sorted { $0.key < $1.key }.map {
      condition($0.key, $0.value, "\(node)'s: times in events and logs do not line up")
    }
  }
}
