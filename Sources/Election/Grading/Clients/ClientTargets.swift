// The addresses and ports at which the VIPs' clients arrive on this node, by its configuration.

internal import Control
internal import Primitives

struct ClientTargets: Sendable {
  struct Target: Sendable {
    let vip: VIPConfiguration
    let address: IPAddress
    /// A cloud may translate `address` to the node's own.
    let destination: IPAddress
    /// Empty for a VIP that names no port.
    let ports: Set<UInt16>

    func group(port: UInt16, isRouted: Bool) -> ClientGroup? {
      // Most clients of SSH guess passwords, and get banned.
      guard ports.isEmpty ? port != ServedPorts.ssh : ports.contains(port) else { return nil }
      return ClientGroup(vip: vip.name, address: address, port: ports.isEmpty ? nil : port, isRouted: isRouted)
    }
  }

  private(set) var all: [Target] = []
  /// Members are no clients.
  private(set) var ownAddresses: Set<IPAddress> = []

  init(_ plan: CheckPlan) {
    guard plan.paths != .off, plan.cluster.isVoter else { return }
    let binds: [Endpoint] = (plan.balancer?.listeners ?? []).flatMap(\.bind)
    let own: IPAddress? = plan.cluster.members.first { $0.name == plan.node }?.address
    ownAddresses = Set(
      plan.cluster.members.flatMap(\.addresses) + plan.cluster.vips.flatMap(\.addresses).map(\.address))
    for vip in plan.cluster.vips {
      let ofServices: [UInt16] = plan.services.filter { $0.vip == vip.name }.flatMap(\.ports)
      for address in vip.addresses.map(\.address) {
        let destination: IPAddress = vip.isTranslated(by: plan.cloud) ? own ?? address : address
        var ports: Set<UInt16> = Set(ofServices + vip.requiredPorts.map(\.number))
        if ofServices.isEmpty { ports.formUnion(binds.filter { $0.address.receives(at: destination) }.map(\.port)) }
        // The clients of direct listeners bypass this host, and judge their servers instead.
        guard !ports.isEmpty || vip.steering?.hasDirectListeners != true else { continue }
        all.append(Target(vip: vip, address: address, destination: destination, ports: ports))
      }
    }
  }

  subscript(group: ClientGroup) -> Target? {
    all.first { $0.address == group.address && $0.group(port: group.port ?? 0, isRouted: group.isRouted) == group }
  }
}
