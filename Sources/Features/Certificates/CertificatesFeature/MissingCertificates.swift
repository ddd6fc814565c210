// A VIP that depends on the balancer depends on its certificates too.

internal import AgentKit
internal import Control

struct MissingCertificates {
  /// Their paths hold no usable certificate.
  var bareListeners: Set<String> = []
  /// By VIP: the names whose ACME certificates other nodes have and this one lacks.
  var acmeNames: [String: [String]] = [:]
  private var told: [String: CheckFacts] = [:]

  /// Nil if nothing has changed. The plan lacks the `vips` before an adoption.
  mutating func news(_ plan: ClusterPlan, vips: [VIPConfiguration]) -> [String: CheckFacts]? {
    let bare: [ListenerConfiguration] = (plan.balancer?.listeners ?? []).filter { bareListeners.contains($0.name) }
    var facts: [String: CheckFacts] = [:]
    for vip in plan.cluster.vips.isEmpty ? vips : plan.cluster.vips where vip.needsBalancer {
      let names: [String] =
        bare.filter { $0.receives(at: vip) }.map { "listener \($0.name)" } + (acmeNames[vip.name] ?? [])
      let more: String = names.count > 1 ? " and \(names.count - 1) more" : ""
      facts[vip.name] = names.first.map { CheckFacts(obstacle: "this node lacks the certificate of \($0)\(more)") }
    }
    return exchange(&told, with: facts) == facts ? nil : facts
  }
}
