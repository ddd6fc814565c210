// Turns the polls of the daemon into this node's eligibility and report.

package import Primitives

package struct AnnouncementTracker: Sendable {
  /// A busy daemon keeps its sessions, so only this many failed polls in a row count.
  package static let failedPollLimit = 3
  /// A daemon follows the kernel's routes well within this time.
  package static let settleTime = TimeSpan.seconds(1)
  package static let exportTimeout = TimeSpan.seconds(3)

  package struct VIP: Equatable, Sendable {
    package var addresses: [IPAddress]
    /// This node has a route to export: it holds the VIP, or shares the route under ECMP.
    package var isHeld: Bool
    package var isAnnouncedElsewhere = false
    /// The standbys' last probes reached every address through the routers.
    package var isReached = false
    /// A cause outside the daemon, such as the fuse.
    package var obstacle: String?

    package init(addresses: [IPAddress], isHeld: Bool) { (self.addresses, self.isHeld) = (addresses, isHeld) }
  }

  private struct Tracked {
    var vip: VIP
    /// Polls that began before a change of holder or addresses say nothing about the export.
    var changedAt: Instant
    var export: MemberReport.Export?
    var seen: (export: MemberReport.Export?, since: Instant)?
    /// Set after the daemon has failed to export the route.
    var retryAt: Instant?
    /// The daemon has changed, and has not failed for a whole `exportTimeout` since.
    var revisedAt: Instant?
    var retries = BackOff(from: .seconds(10), to: .seconds(300))
  }

  private let daemon: String
  private var state: Result<DaemonState, DaemonError>?
  private var failedPolls = 0
  private var tracked: [String: Tracked] = [:]

  package init(daemon: String) { self.daemon = daemon }

  package var hasPolled: Bool { state != nil }
  /// Nil while that is unknown: a daemon that does not respond may still have its sessions.
  package var establishedFamilies: Set<IPAddress.Family>? {
    switch state {
    case nil: nil
    case .failure(let error): error.isAbsent ? [] : nil
    case .success(let state): Set(state.sessions.filter(\.isEstablished).flatMap(\.families))
    }
  }
  /// The families whose only sessions wait for a router's graceful restart.
  package var restartingFamilies: Set<IPAddress.Family> {
    let sessions = (try? state?.get())?.sessions ?? []
    return Set(sessions.filter(\.isRouterRestarting).flatMap(\.families)).subtracting(establishedFamilies ?? [])
  }
  package var pollInterval: TimeSpan {
    failedPolls == 0 && tracked.values.contains { $0.export == .pending } ? .milliseconds(100) : .seconds(1)
  }

  package mutating func follow(_ vips: [String: VIP], now: Instant) {
    tracked = tracked.filter { vips[$0.key] != nil }
    for (name, vip) in vips {
      var one = tracked[name] ?? Tracked(vip: vip, changedAt: now, export: vip.isHeld ? .pending : nil)
      if one.vip.isHeld != vip.isHeld || one.vip.addresses != vip.addresses {
        (one.changedAt, one.export, one.seen) = (now, vip.isHeld ? .pending : nil, nil)
      }
      // Only a holder can test its export. A retry must not take the VIP from a member that announces it.
      if let retryAt = one.retryAt {
        if vip.isAnnouncedElsewhere {
          one.retryAt = now + Self.exportTimeout
        } else if vip.isHeld {
          one.retryAt = max(retryAt, now + Self.exportTimeout)
        } else if now >= retryAt {
          one.retryAt = nil
        }
      }
      if one.vip.addresses != vip.addresses { one.retryAt = nil }
      one.vip = vip
      tracked[name] = one
    }
  }

  /// The VIP lacks sessions only because of a router's graceful restart.
  package func awaitsRouter(_ name: String) -> Bool {
    let lacking = Set(tracked[name]?.vip.addresses.map(\.family) ?? []).subtracting(establishedFamilies ?? [])
    return !lacking.isEmpty && lacking.isSubset(of: restartingFamilies)
  }

  /// A hung daemon cannot withdraw its route, and a restarting router cannot change it. After a move it would lead to a standby.
  package func keepsStaleRoute(_ name: String) -> Bool {
    if let state = try? state?.get(), state.lacksZebra, let one = tracked[name], one.vip.obstacle == nil {
      return [one.export, export(of: one.vip, state)].allSatisfy { $0 == .announced || $0 == .partial }
    }
    let isHung = hasPolled && establishedFamilies == nil
    guard isHung || awaitsRouter(name), let one = tracked[name] else { return false }
    return one.vip.isReached && one.vip.obstacle == nil && [.announced, .partial].contains(one.export)
  }

  /// The operator may have fixed an export in a way that the daemon does not show.
  package mutating func retry() {
    for (name, one) in tracked where !one.vip.isHeld { tracked[name]?.retryAt = nil }
  }

  package mutating func take(_ result: Result<DaemonState, DaemonError>, startedAt: Instant) {
    if case .failure(let error) = result {
      failedPolls += 1
      guard error.isAbsent || state == nil || failedPolls >= Self.failedPollLimit else { return }
    } else {
      failedPolls = 0
    }
    let (before, after) = (try? state?.get(), try? result.get())
    state = result
    for (name, var one) in tracked {
      // The operator may have fixed the export. A holder may lose the VIP before the fix shows, so the change is remembered.
      if before?.revision != after?.revision { one.revisedAt = startedAt }
      if one.revisedAt != nil, !one.vip.isHeld { one.retryAt = nil }
      if startedAt >= one.changedAt, !keepsStaleRoute(name) { judge(&one, after, at: startedAt) }
      tracked[name] = one
    }
  }

  private func judge(_ one: inout Tracked, _ state: DaemonState?, at now: Instant) {
    let export = export(of: one.vip, state)
    if export == .missing, obstacle(to: one.vip) != nil {
      (one.export, one.seen) = (.missing, nil)
      return
    }
    let since = one.seen.flatMap { $0.export == export ? $0.since : nil } ?? now
    one.seen = (export, since)
    let isLasting = now - since >= Self.exportTimeout
    switch export {
    case .announced, .partial:
      (one.export, one.retryAt) = (isLasting ? export : .announced, nil)
      one.retries.reset()
    case .missing:
      if one.export != .missing { one.export = now - since >= Self.settleTime ? .missing : .pending }
      if isLasting, one.retryAt == nil { one.retryAt = now + one.retries.next() }
      if isLasting, let revisedAt = one.revisedAt, now - revisedAt >= Self.exportTimeout { one.revisedAt = nil }
    default: one.export = isLasting ? export : nil
    }
  }

  private func export(of vip: VIP, _ state: DaemonState?) -> MemberReport.Export? {
    let counts = vip.addresses.map { state?.exports[$0]?.count ?? 0 }
    guard vip.isHeld else { return counts.contains { $0 > 0 } ? .stray : nil }
    guard let state, !counts.contains(0) else { return .missing }
    let possible = vip.addresses.map { address in state.sessions.count { $0.carries(address.family) } }
    return counts != possible ? .partial : .announced
  }

  private func obstacle(to vip: VIP) -> String? {
    switch state {
    case nil: return "waiting for \(daemon)"
    case .failure(let error): return "cannot query \(daemon): \(error.message)"
    case .success(let state) where state.lacksZebra: return "the zebra daemon of \(daemon) is not running"
    case .success(let state):
      let lacking = vip.addresses.first { address in !state.sessions.contains { $0.carries(address.family) } }
      return lacking.map { "\(daemon) has no established IPv\($0.family.rawValue) session" } ?? vip.obstacle
    }
  }

  package var report: MemberReport {
    var report = MemberReport()
    report.sessions = (try? state?.get())?.sessions ?? []
    report.leak = (try? state?.get())?.leak
    for (name, one) in tracked.sorted(by: { $0.key < $1.key }) {
      let hasFailed = one.retryAt != nil
      report.exports[name] = one.export ?? (hasFailed ? .failed : nil)
      if let problem = obstacle(to: one.vip) ?? (hasFailed ? "\(daemon) did not export the route" : nil) {
        report.problems[problem, default: []].append(name)
      }
    }
    return report
  }
}
