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

  /// The next state, for a node without the lease and outside a pause.
  func advanced(_ setup: ServiceSetup, isStopping: Bool, _ now: Instant) -> LeaseGrace {
    switch self {
    case .leased where !isStopping: .running(until: now + setup.gracePeriod)
    // A stopping agent gives up the lease, and may be back in a moment.
    case .leased, .unknown: .running(until: now + setup.startGracePeriod)
    case .running(let end): now >= end ? .over : self
    case .over: .over
    }
  }
}

extension ServiceNode {
  /// Before the first start a primary is the operator's own, and so is one with unrelated data.
  /// Other members reach a possible primary only under its lease, even in a pause.
  package var mayBePrimary: Bool {
    guard hasDatabase, let record: ServiceRecord = voter.managedRecord else { return false }
    let isUnrelated: Bool = copy.report?.history.map { $0.identity != record.history.identity } ?? false
    return !isUnrelated && copy.wasPrimary ?? (record.leader == me)
  }

  var mustDemote: Bool { grace == .over && mayBePrimary && !setup.stopsWithLease }

  var graceEnds: Instant {
    guard case .running(let end) = grace, mayBePrimary else { return .distantFuture }
    return end
  }

  mutating func advanceGrace(_ now: Instant) {
    guard !hasLease, !overrides.knowsPause else { return grace = hasLease ? .leased : .unknown }
    guard grace != .over, !faults.contains(.outlivesLease) else { return }
    grace = grace.advanced(setup, isStopping: isStopping, now)
    guard mustDemote else { return }
    copy.retryAt = now
    switch copy.running {
    case .check, .promote, .sync, .restart: effects.append(.interruptHook)
    case .demote, .follow, .rebuild, nil: break
    }
  }
}
