// The part of the configuration that ACME goes by.

internal import ACME
internal import AgentKit
internal import Control
internal import Primitives

struct ACMEPlan: Sendable {
  struct Name: Sendable {
    /// Of the first listener that has the name.
    var settings: ACMEConfiguration
    /// The addresses that its listeners bind.
    var binds: Set<IPAddress> = []

    var terms: NameTerms {
      NameTerms(
        directory: StableHash.hash(settings.directory),
        digest: StableHash.hash("\(settings.directory) \(settings.contact) \(settings.authorities ?? "")"))
    }

    func isServed(at address: IPAddress) -> Bool {
      binds.contains { $0.receives(at: address) }
    }
  }

  let node: NodeName
  let user: String
  let voters: Set<NodeName>
  /// The seeds of the accounts: the sites' keys, then the cluster's. Nil for a lone balancer without sites.
  let sharedKeys: [[UInt8]]?
  let vips: [VIPConfiguration]
  private(set) var listeners: [String] = []
  private(set) var names: [String: Name] = [:]

  init(_ plan: SupervisorPlan) {
    node = plan.node
    user = plan.user
    voters = Set(plan.elector?.members.filter { $0.role == .voter }.map(\.name) ?? [plan.node])
    sharedKeys = plan.siteKeys.isEmpty ? plan.elector?.keys : plan.siteKeys + (plan.elector?.keys ?? [])
    vips = plan.elector?.vips ?? []
    for listener in plan.balancer?.listeners ?? [] {
      guard let settings = listener.tls?.acme else { continue }
      listeners.append(listener.name)
      for name in settings.names {
        names[name, default: Name(settings: settings)].binds.formUnion(listener.bind.map(\.address))
      }
    }
  }

  /// By VIP: those of `wanted` that are served at it, in order.
  func byVIP(_ wanted: Set<String>) -> [String: [String]] {
    var found: [String: [String]] = [:]
    for name in wanted.sorted() {
      for vip in vips where vip.addresses.contains(where: { names[name]?.isServed(at: $0.address) ?? false }) {
        found[vip.name, default: []].append(name)
      }
    }
    return found
  }
}
