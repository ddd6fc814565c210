// A member's own connections to a VIP are reset when it takes that VIP, because its kernel then delivers their packets locally.

internal import AgentKit
internal import Control
internal import Dispatch
internal import Drains
internal import Kernel
internal import Primitives

enum OwnConnections {
  /// Nil if that member has none, or does not respond.
  static func loss(of vip: VIPConfiguration, at member: NodeName, _ cluster: Cluster) async -> String? {
    guard !vip.standbysServe else { return nil }
    let found: Int? =
      member == cluster.plan.node
      ? await count(to: vip)
      : await cluster.peers.request(
        DrillProbe.Command.countOwnConnections(vip.name), of: member, timeout: .milliseconds(500))?
        .decoded(as: Int.self)
    guard let found, found > 0 else { return nil }
    return
      "taking VIP \(vip.name) would reset \(DrainProgress.count(found, "connection")) of programs on \(member) to that VIP"
  }

  static func count(to vip: VIPConfiguration) async -> Int {
    let addresses: Set<IPAddress> = Set(vip.addresses.map(\.address))
    return await withCheckedContinuation { done in
      DispatchQueue.global().async {
        let own: Set<IPAddress> = Set(NetlinkConnection.ownAddresses()).subtracting(addresses)
        done.resume(
          returning: ((try? ConnectionTable.open(addresses: own)) ?? []).count { addresses.contains($0.remote.address) }
        )
      }
    }
  }
}
