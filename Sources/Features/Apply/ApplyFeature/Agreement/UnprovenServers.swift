// Holds a trial open until each healthy server that it changes has passed a check under the new settings.
// The balancer keeps a changed server's verdict and address so that no request is lost, so the state `up` proves nothing.

internal import Apply
internal import Control
internal import Primitives

struct UnprovenServers: Sendable {
  /// A failed check may be repeated for this long, plus the check's timeout.
  private static let retryTime = TimeSpan.seconds(4)
  /// The same for a first result, which may need a DNS look-up.
  private static let resultTime = TimeSpan.seconds(12)

  /// By pool.
  private var watched: [String: (servers: Set<String>, timeout: TimeSpan)] = [:]
  /// By `pool/server`.
  private var unprovenSince: [String: Instant] = [:]
  private let allowsDown: Bool

  /// With `allowsDown`, a server that the balancer has taken out is no problem.
  init(from before: [PoolConfiguration], to next: [PoolConfiguration], _ status: BalancerStatus?, allowsDown: Bool) {
    self.allowsDown = allowsDown
    for pool in next {
      guard let old = before.first(where: { $0.name == pool.name }), old != pool,
        let running = status?.pools.first(where: { $0.name == pool.name })
      else { continue }
      let changesAll = old.check != pool.check || old.discovery != pool.discovery || old.resolvers != pool.resolvers
      let earlier: [String: [ServerConfiguration]] = Dictionary(grouping: old.servers, by: \.name)
      let changed = Set(pool.servers.filter { earlier[$0.name]?.contains($0) != true }.map(\.name))
      let healthy = Set(running.servers.filter { $0.passedAt != nil }.map(\.name))
      watched[pool.name] = (changesAll ? healthy : healthy.intersection(changed), pool.check.timeout)
    }
  }

  mutating func judge(_ status: BalancerStatus?, now: Instant) -> ApplyJob.Result {
    let earlier = unprovenSince
    unprovenSince = [:]
    var result = ApplyJob.Result.done
    for pool in status?.pools ?? [] {
      guard let (names, timeout) = watched[pool.name] else { continue }
      for server in pool.servers where names.contains(server.name) && isUnproven(server) {
        let name = "\(pool.name)/\(server.name)"
        let since = earlier[name] ?? now
        unprovenSince[name] = since
        let message = "server \(name) has not passed a health check with its new settings: \(server.lastCheck)"
        let hasFailed = server.passedAt == nil && server.state != .starting
        if allowsDown && hasFailed { continue }
        if now - since >= (hasFailed ? Self.retryTime : Self.resultTime) + timeout {
          return .failed([message + " (if this is expected, skip the trial with --watch 0)"])
        }
        result = .later(message)
      }
    }
    return result
  }

  private func isUnproven(_ server: ServerStatus) -> Bool {
    if server.state == .maint || server.state == .drain || server.weight == 0 { return false }
    if server.exclusion == .agentUnreachable || allowsDown && server.state == .down { return false }
    if server.exclusion == .replica { return false }
    // The balancer reports time zero for a pass under an earlier check, or at the address of an earlier name.
    return (server.passedAt?.nanoseconds ?? 0) == 0
  }
}
