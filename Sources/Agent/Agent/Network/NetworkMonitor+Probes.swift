// The rounds in which this member probes the listeners of the others.

internal import AgentKit
internal import Control
internal import Dispatch
internal import Kernel
internal import Primitives

extension NetworkMonitor {
  /// Until the task is cancelled. A member with another file may have other listeners, so it is left out.
  func probeListeners() async {
    while (try? await Task.sleep(for: .milliseconds(ListenerProbe.interval.milliseconds))) != nil {
      await pollListeningPorts()
      bindGrader.binds = await onProbingQueue { [vips = vipsWithPorts] in BindGrader.readBinds(for: vips) }
      let seen = controls.view.elector?.members ?? []
      let alike = seen.filter { $0.state == .alive && $0.configurationDigest == plan.cluster.digest }.map(\.name)
      let members = probedAddresses(
        of: plan.cluster.members.filter { $0.role == .voter && $0.name != plan.node && alike.contains($0.name) })
      let binds = bindsOfVIPs ?? []
      let served: [Endpoint] = servedByAnyMember
      guard !members.isEmpty, !binds.isEmpty || !served.isEmpty else {
        listenerProbes = []
        continue
      }
      let before: [VIPStatus] = controls.view.elector?.vips ?? []
      let held = heldAddresses
      let probes: [ListenerProbe] = await onProbingQueue {
        ListenerProbe.run(members, binds: binds, served: served, held: held)
      }
      let moved: [IPAddress] = addressesMoved(since: before)
      listenerProbes = probes.filter { $0.vip.map(moved.contains) != true }
    }
  }

  /// A probe of these may have reached another member, or this node itself behind its firewall.
  private func addressesMoved(since before: [VIPStatus]) -> [IPAddress] {
    let present: [VIPStatus] = controls.view.elector?.vips ?? []
    return plan.cluster.vips.filter { vip in
      before.first { $0.name == vip.name }?.changedAt != present.first { $0.name == vip.name }?.changedAt
    }.flatMap { $0.addresses.map(\.address) }
  }

  func onProbingQueue<Value: Sendable>(_ work: @escaping @Sendable () -> Value) async -> Value {
    await withCheckedContinuation { done in probing.async { done.resume(returning: work()) } }
  }

  /// The cluster's first interface, unless the clients of all VIPs come by others.
  var probedInterface: String? {
    let used = plan.cluster.vips.filter { vip in !plan.services.contains { $0.vip == vip.name } }.map(\.interface)
    return used.first { $0 == plan.cluster.interfaces.first } ?? used.first ?? plan.cluster.interfaces.first
  }

  private func probedAddresses(of members: [MemberConfiguration]) -> [(name: NodeName, address: IPAddress)] {
    guard let interface = probedInterface, interface != plan.cluster.interfaces.first else {
      return members.map { ($0.name, $0.address) }
    }
    let networks = NetlinkConnection.ownNetworks()[interface] ?? []
    return members.compactMap { member in
      otherAddresses.byMember[member.name]?.first { address in networks.contains { $0.contains(address) } }
        .map { (member.name, $0) }
    }
  }

  /// By holder. A VIP whose address this node has too would lead back here.
  private var heldAddresses: [NodeName: [IPAddress]] {
    let view = controls.view
    return (view.elector?.vips ?? []).reduce(into: [:]) { held, status in
      guard let holder = status.holder, !view.keptVIPs.contains(status.name),
        !plan.services.contains(where: { $0.vip == status.name })
      else { return }
      let vip = plan.cluster.vips.first { $0.name == status.name && $0.announcement == .arp && !$0.servers.areSteered }
      held[holder, default: []] += vip?.addresses.map(\.address) ?? []
    }
  }
}
