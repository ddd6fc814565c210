// A database without the lease stops being a primary. The gate cannot fence programs on its own machine, and they would read stale
// data, and write data that a successor discards.

internal import Primitives

/// The time that a primary has left without the lease.
enum LeaseGrace: Hashable, Sendable {
  /// The agent has just started, or the service is paused.
  case unknown
  case leased
  case running(until: Instant)
  case over
}

extension ServiceNode {
  /// Before the first start a primary is the operator's own, and so is one with unrelated data.
  var mayBePrimary: Bool {
    guard hasDatabase, let record: ServiceRecord = voter.record else { return false }
    let isUnrelated: Bool = copy.report?.history.map { $0.identity != record.history.identity } ?? false
    return !isUnrelated && copy.wasPrimary ?? (record.leader == me)
  }

  /// Other members may reach the ports only under the lease. In a pause no successor can exist, and replicas must keep streaming.
  package var fencesMembers: Bool { mayBePrimary && !overrides.knowsPause }

  var mustDemote: Bool { grace == .over && mayBePrimary && !setup.stopsWithLease }

  var graceEnds: Instant {
    guard case .running(let end) = grace, mayBePrimary else { return .distantFuture }
    return end
  }

  mutating func advanceGrace(_ now: Instant) {
    guard !hasLease, !overrides.knowsPause else { return grace = hasLease ? .leased : .unknown }
    switch grace {
    case .leased where !isStopping: grace = .running(until: now + setup.gracePeriod)
    // A stopping agent gives up the lease, and may be back in a moment.
    case .leased, .unknown: grace = .running(until: now + setup.startGracePeriod)
    case .running(let end) where now >= end && !faults.contains(.outlivesLease):
      grace = .over
      guard mustDemote else { return }
      copy.retryAt = now
      switch copy.running {
      case .check, .promote, .sync, .restart: effects.append(.interruptHook)
      case .demote, .follow, .rebuild, nil: break
      }
    case .running, .over: break
    }
  }
}
