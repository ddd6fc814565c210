// Collects the addresses that no block may hit, from the configuration and from the servers that the balancer has looked up.

internal import AgentKit
internal import Blocks
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct BlockProtection: Sendable {
  private let context: FeatureContext
  private var plan: SupervisorPlan
  /// Nil until a block needs them.
  private var networks: ProtectedNetworks?
  /// The servers' addresses in the balancer's last status, which outlast that balancer.
  private var resolved: [String: [IPAddress]] = [:]
  private var otherAddresses: [NodeName: [IPAddress]] = [:]
  /// Rises whenever the result of `current` may have changed.
  private(set) var revision: Int = 0

  init(_ context: FeatureContext) { (self.context, plan) = (context, context.plan) }

  mutating func follow(_ plan: SupervisorPlan) { (self.plan, networks) = (plan, nil) }

  mutating func current() -> ProtectedNetworks {
    if let pools: [PoolStatus] = context.controls.view.balancer?.pools {
      let latest: [String: [IPAddress]] = pools.reduce(into: [:]) { $0[$1.name] = $1.servers.map(\.endpoint.address) }
      if exchange(&resolved, with: latest) != latest { networks = nil }
    }
    if let latest = context.cluster?.state.otherAddresses, exchange(&otherAddresses, with: latest) != latest {
      networks = nil
    }
    if let networks { return networks }
    let collected: ProtectedNetworks = collect()
    (networks, revision) = (collected, revision + 1)
    return collected
  }

  private func collect() -> ProtectedNetworks {
    let configuration: Configuration = context.board.configuration
    var all: ProtectedNetworks = ProtectedNetworks()
    for member in configuration.cluster?.members ?? [] {
      all.add(member.addresses + (otherAddresses[member.name] ?? []), as: "an address of the member \(member.name)")
    }
    for vip in configuration.vips { all.add(vip.addresses.map(\.address), as: "the VIP \(vip.name)") }
    all.add(NetlinkConnection.ownAddresses(), as: "an address of \(plan.node)")
    for site in configuration.dns?.sites ?? [] { all.add(site.addresses, as: "an address of the site \(site.name)") }
    for pool in (plan.balancer?.pools ?? []) + configuration.pools {
      all.add(pool.servers.map(\.endpoint.address) + (resolved[pool.name] ?? []), as: "a server of pool \(pool.name)")
    }
    var paths: Set<String> = []
    for listener in configuration.listeners {
      // The default senders are all private networks. A bind for proxies still lets them pass on their clients.
      let senders: [ProxySenders] = listener.proxySenders.filter { !$0.isDefault }
      let files: [String] = (listener.forwardedTrustFiles + senders.flatMap(\.files)).filter {
        paths.insert($0).inserted
      }
      let listed: [AddressPrefix] = configuration.addressLists.filter { files.contains($0.path) }.flatMap(\.networks)
      all.add(
        listener.forwardedTrust + senders.flatMap(\.networks) + listed,
        as: "a trusted proxy of listener \(listener.name)")
    }
    return all
  }
}
