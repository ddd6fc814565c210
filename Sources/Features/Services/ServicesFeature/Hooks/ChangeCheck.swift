// Checks a change of the service's configuration against this node's PostgreSQL, before any hook gets it. It writes nothing.

internal import Control
internal import Services

struct ChangeCheck {
  /// With these the database would stop, or would not start again.
  private(set) var errors: [String] = []
  private(set) var warnings: [String] = []
  /// With this the service would close the port of a database that can never lead, or open it to everybody.
  private(set) var obstacle: String?

  /// Faults that `old` has too do not count.
  /// - Parameter review: the answer of the hook `review`. Its output is the port and any obstacles, and its reason the error
  ///   in the settings.
  init(_ service: ServiceConfiguration, since old: ServiceConfiguration?, review: HookAnswer) {
    func rules(_ one: ServiceConfiguration?) -> [String] {
      (one?.postgresql.hba ?? []) + (one?.postgresql.hbaLast ?? [])
    }
    for (place, line) in rules(service).enumerated() where !rules(old).contains(line) {
      // Options may hold passwords.
      if let error: String = AccessRule(line)?.startError {
        errors.append("PostgreSQL would not start with hba line \(place + 1): \(error)")
      }
    }
    guard review.status == 0 else {
      if service.cluster != old?.cluster { errors.append(review.reason) }
      return
    }
    let lines: [String] = review.output.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    let port: String = lines.first ?? ""
    // The rules of a running service are in effect already, also if a major upgrade has copied them.
    let obstacles: ArraySlice<String> = lines.dropFirst().prefix(old == nil ? 2 : 1)
    if service.cluster != old?.cluster { obstacle = obstacles.first { !$0.isEmpty } }
    if (service.cluster, service.ports) != (old?.cluster, old?.ports), !service.ports.isEmpty,
      !service.ports.map(String.init).contains(port)
    {
      errors.append("cluster \(service.cluster) has the port \(port), which is not among `ports`")
    }
    if service.postgresql.settings != old?.postgresql.settings ?? [], !review.reason.isEmpty {
      warnings.append("PostgreSQL refuses the new `settings`, so the earlier ones stay in effect: \(review.reason)")
    }
  }
}
