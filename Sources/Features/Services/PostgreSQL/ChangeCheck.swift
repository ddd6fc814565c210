// Checks a change of the service's configuration against this node's PostgreSQL, before any hook gets it. It writes nothing.

package import Control
internal import Primitives

package struct ChangeCheck {
  /// With these the database would stop, or would not start again.
  package private(set) var errors: [String] = []
  package private(set) var warnings: [String] = []

  /// Faults that `old` has too do not count.
  package init(_ service: ServiceConfiguration, since old: ServiceConfiguration?, _ elector: ElectorConfiguration) {
    func rules(_ one: ServiceConfiguration?) -> [String] {
      (one?.postgresql.hba ?? []) + (one?.postgresql.hbaLast ?? [])
    }
    for (place, line) in rules(service).enumerated() where !rules(old).contains(line) {
      // Options may hold passwords.
      if let error: String = AccessRule(line)?.startError {
        errors.append("PostgreSQL would not start with hba line \(place + 1): \(error)")
      }
    }
    let members: [String] = elector.members.filter { $0.role == .voter }.map { "\($0.name)=\($0.address)" }
    let environment: [String: String] = [
      "AFLOAT_NODE": elector.node.text, "AFLOAT_MEMBERS": members.joined(separator: ","),
      "AFLOAT_CLUSTER": service.cluster,
      "AFLOAT_SECRET": "thischeckneverconnects", "AFLOAT_SETTINGS": service.postgresql.settings.joined(separator: "\n"),
    ]
    do throws(HookEnd) {
      let cluster: DebianCluster = try DebianCluster(HookTerms(environment), Session())
      if (service.cluster, service.ports) != (old?.cluster, old?.ports),
        !service.ports.isEmpty, !service.ports.map(String.init).contains(cluster.port)
      {
        errors.append("cluster \(service.cluster) has the port \(cluster.port), which is not among `ports`")
      }
      guard service.postgresql.settings != old?.postgresql.settings ?? [], let wanted = cluster.terms.settings,
        let error: String = cluster.settingsFiles.missingLibrary(in: wanted)
          ?? cluster.settingsFiles.error(in: wanted, within: .seconds(5))
      else { return }
      warnings.append("PostgreSQL refuses the new `settings`, so the earlier ones stay in effect: \(error)")
    } catch {
      if service.cluster != old?.cluster { errors.append(error.reason) }
    }
  }
}
