// The children assemble a status four times a second. While all is well, most of these only repeat the one before, apart from
// measurements such as round trips. A child sends such a repeat once a second, and the agent's parts do not step for it.
// A status that shows a problem is never a repeat, because the agent times its reactions by these reports.

package import Primitives

package protocol RepeatableStatus: Equatable {
  /// Nothing in it makes the agent wait for a deadline.
  var isSettled: Bool { get }
  var withoutMeasurements: Self { get }
}

extension RepeatableStatus {
  package func repeats(_ earlier: Self?) -> Bool { isSettled && withoutMeasurements == earlier?.withoutMeasurements }
}

/// Decides which of a child's statuses go to the agent.
package struct StatusFilter<Status: RepeatableStatus> {
  /// A little less than a second, so that every fourth status passes.
  private static var repeatInterval: TimeSpan { .milliseconds(900) }

  private var sent: Status?
  private var sentAt: Instant = Instant(nanoseconds: 0)

  package init() {}

  /// The next status passes in any case.
  package mutating func forget() { sent = nil }

  package mutating func passes(_ status: Status, now: Instant) -> Bool {
    if now - sentAt < Self.repeatInterval, status.repeats(sent) { return false }
    (sent, sentAt) = (status, now)
    return true
  }
}

extension ElectorStatus: RepeatableStatus {
  package var isSettled: Bool {
    members.allSatisfy { $0.state == .alive && $0.lastHeardAgo ?? .zero <= $0.detectionTime ?? detectionTime }
      && vips.allSatisfy { $0.ineligible == nil && grades(for: $0).allSatisfy(\.grades.bad.isEmpty) }
  }

  package var withoutMeasurements: ElectorStatus {
    var status: ElectorStatus = self
    (status.worstStall, status.detectionTime) = (.zero, .zero)
    // Warnings quote measurements, so only their number counts.
    status.warnings = warnings.map { _ in "" }
    for index in vips.indices { status.vips[index].sinceUnixNanoseconds = 0 }
    for index in members.indices {
      status.members[index].roundTrip = nil
      status.members[index].lastHeardAgo = nil
      status.members[index].detectionTime = nil
      for path in members[index].paths.indices { status.members[index].paths[path].lastHeardAgo = nil }
    }
    return status
  }
}

extension [LinkStatus]: RepeatableStatus {
  package var isSettled: Bool { allSatisfy(\.isHeard) }

  package var withoutMeasurements: [LinkStatus] {
    map { LinkStatus(hearer: $0.hearer, other: $0.other, isHeard: $0.isHeard, loss: $0.loss, roundTrip: nil) }
  }
}

extension BalancerStatus: RepeatableStatus {
  package var isSettled: Bool {
    pools.allSatisfy { $0.servers.allSatisfy { ($0.state == .up || $0.state == .backup) && $0.passedAt != nil } }
  }

  package var withoutMeasurements: BalancerStatus {
    var status: BalancerStatus = self
    for pool in pools.indices {
      for (index, server) in pools[pool].servers.enumerated() {
        // A time of zero stands for a state that no check of this balancer has confirmed.
        status.pools[pool].servers[index].passedAt = server.passedAt.map {
          Instant(nanoseconds: $0.nanoseconds.signum())
        }
        status.pools[pool].servers[index].lastCheck = ""
      }
    }
    return status
  }
}
