// "Healthy again", for a rolling run and for `--until-healthy`. The node's agent reports, its servers pass new checks on every
// member, and it meets the VIPs' requirements that it met before the drain. That state has to last for a while.

package import Control
package import Intents
package import Primitives

package struct DrainHealth: Sendable {
  /// The last word of its agent; nil while that is silent.
  package var heardAt: Instant?
  /// A lack of health besides its checks.
  package var ailment: String?
  /// One for each pool and member. `passedAt` is nil while the check fails.
  package var checks: [(name: String, passedAt: Instant?)] = []
  /// Its health has to last this long, since a restarted voter grants no lease at first.
  package var settling: TimeSpan = .zero
  /// The slowest of the demanded requirements shows a failure within this time.
  package var detectionTime: TimeSpan = .zero

  package init() {}

  /// Demands the checks of all servers of the drained node, except the `excused` ones.
  package mutating func demandChecks(by progress: DrainProgress, excused: Set<ServerName>) {
    for (member, report) in progress.witnesses {
      guard let report, progress.isCurrent(report), let servers: [ServerUse] = report.servers else {
        ailment = "the balancer of \(member) does not report the health of the servers on \(progress.node)"
        continue
      }
      for use in servers
      where use.member == progress.node && !excused.contains(ServerName(pool: use.pool, server: use.server)) {
        checks.append(("\(use.pool)/\(use.server) on \(member)", use.passedAgo.map { report.at - $0 }))
      }
    }
  }

  /// Requirements on Afloat's own processes and pools are left out, because the drain may fail them itself.
  package mutating func demand(_ requirement: Requirement, of vip: String, isFailing: Bool) {
    guard requirement.kind.isOutside else { return }
    detectionTime = max(detectionTime, requirement.kind.detectionTime)
    if isFailing { ailment = ailment ?? "for VIP \(vip), it fails the requirement `\(requirement.kind.words)`" }
  }

  /// Nil if it is healthy. Only signs of life from after `moment` count.
  package func lack(after moment: Instant) -> String? {
    guard let heardAt, heardAt > moment else { return "its agent is unreachable" }
    return ailment
      ?? checks.first { $0.passedAt ?? moment <= moment }.map { "waiting for the health check of \($0.name)" }
  }
}

/// The wait for one node's health.
package struct HealthWait: Sendable {
  package enum State: Equatable, Sendable {
    case unhealthy(String)
    /// The note is set if the wait is a long one.
    case settling(note: String?)
    case healthy
  }

  /// A drain `--until-healthy` watches the requirements this long at most. A rare script could keep the node drained for days.
  package static let longestDetection: TimeSpan = .seconds(600)

  /// The end of the reboot or the command.
  package let since: Instant
  private var healthySince: Instant?

  package init(since: Instant) { self.since = since }

  /// `delay` prolongs the wait, so that several members do not act at once.
  package mutating func observe(
    _ health: DrainHealth, longestDetection: TimeSpan = longestDetection, delay: TimeSpan = .zero, now: Instant
  ) -> State {
    if let lack: String = health.lack(after: since) {
      healthySince = nil
      return .unhealthy(lack)
    }
    let began: Instant = healthySince ?? now
    healthySince = began
    let span: TimeSpan = min(health.detectionTime, longestDetection)
    guard now - began >= health.settling + delay else { return .settling(note: nil) }
    guard now - began < span + delay else { return .healthy }
    return .settling(note: "it must meet its VIPs' requirements for \(span.milliseconds / 1_000) s")
  }
}

extension DrainIntent {
  /// If a node fails more requirements than this, its drain demands none.
  private static let maximumUnmetCount: Int = 16

  private static func hash(_ words: String) -> UInt16 { UInt16(truncatingIfNeeded: StableHash.hash(words)) }

  mutating func noteUnmet(_ words: [String]?) {
    let hashes: [UInt16]? = words.map { Set($0.map(Self.hash)).sorted() }
    unmetRequirements = hashes.flatMap { $0.count <= Self.maximumUnmetCount ? $0 : nil }
  }

  /// The node met this requirement before the drain.
  package func demands(_ requirement: Requirement) -> Bool {
    unmetRequirements?.contains(Self.hash(requirement.kind.words)) == false
  }
}

extension PoolConfiguration {
  /// The pool's check selects a role, so this server may fail it although it works.
  package func excuses(_ server: String, in status: PoolStatus) -> Bool {
    let passing: Int = status.servers.count { $0.name != server && $0.passedAt != nil && $0.state != .maint }
    if let expectUp { return passing >= expectUp }
    // Such a check can tell a working replica from a dead one.
    if mostPassing != nil { return status.servers.contains { $0.name == server && $0.exclusion == .replica } }
    // If others pass beside the writer, as with Galera, the check selects no role.
    return balance == .one && passing == 1
  }
}
