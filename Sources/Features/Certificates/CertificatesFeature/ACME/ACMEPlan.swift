// The part of the configuration that ACME goes by.

internal import ACME
internal import AgentKit
internal import Control
internal import DNSClient
internal import Primitives

struct ACMEPlan: Sendable {
  struct Name: Sendable {
    /// Of the first listener that has the name.
    var settings: ACMEConfiguration
    /// Nil: the name uses the HTTP challenge.
    var dns: DNSChallenge?
    /// The addresses that its listeners bind.
    var binds: Set<IPAddress> = []

    var terms: NameTerms {
      // Stored attempts have this digest, so a setting counts only if it is used.
      var text = "\(settings.directory) \(settings.contact) \(settings.authorities ?? "")"
      if let dns {
        text += " dns \(dns.provider) \(dns.timeout.milliseconds) \(dns.delay.milliseconds) \(dns.checks)"
        text += " \(dns.resolver?.description ?? "")"
      }
      if let binding = settings.binding { text += " eab \(binding.id)" }
      return NameTerms(
        directory: StableHash.hash(settings.directory), digest: StableHash.hash(text), usesDNS: dns != nil,
        isPaced: settings.directory == ACMEConfiguration(contact: "", names: []).directory)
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
  let siteCount: Int
  let vips: [VIPConfiguration]
  /// The DNS zone of Afloat's own name servers.
  let ownZone: ServedZone?
  private(set) var listeners: [String] = []
  private(set) var names: [String: Name] = [:]

  init(_ plan: SupervisorPlan) {
    node = plan.node
    user = plan.user
    voters = Set(plan.elector?.members.filter { $0.role == .voter }.map(\.name) ?? [plan.node])
    sharedKeys = plan.siteKeys.isEmpty ? plan.elector?.keys : plan.siteKeys + (plan.elector?.keys ?? [])
    siteCount = plan.balancer?.dns?.sites.count ?? 1
    vips = plan.elector?.vips ?? []
    ownZone = plan.balancer?.dns.map { dns in
      ServedZone(
        name: dns.zone, servers: dns.fixedSites.reduce(into: [:]) { $0[dns.nameServer(of: $1.name)] = $1.addresses })
    }
    for listener in plan.balancer?.listeners ?? [] {
      guard let settings = listener.tls?.acme else { continue }
      listeners.append(listener.name)
      for name in settings.names {
        names[name, default: Name(settings: settings, dns: settings.dns(for: name))].binds.formUnion(
          listener.bind.map(\.address))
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
