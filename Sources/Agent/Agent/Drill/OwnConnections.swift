// A member's own connections to a VIP are reset when it takes that VIP, because its kernel then delivers their packets locally.

internal import AgentKit
internal import Control
internal import Dispatch
internal import Drains
internal import Kernel
internal import Primitives

enum OwnConnections {
  /// Release 0.3.0 reads all its sockets for each VIP, so it is asked about this many at most.
  private static let maximumSingleCount: Int = 8

  /// The warning for each VIP, by name. Empty if that member has none, or does not respond.
  static func losses(of all: [VIPConfiguration], at member: NodeName, _ cluster: Cluster) async -> [String: String] {
    let vips: [VIPConfiguration] = all.filter { !$0.standbysServe }
    let found: [String: Int] = vips.isEmpty ? [:] : await counts(to: vips, at: member, cluster)
    return vips.reduce(into: [:]) { losses, vip in
      guard let count: Int = found[vip.name], count > 0 else { return }
      losses[vip.name] =
        "taking VIP \(vip.name) would reset \(DrainProgress.count(count, "connection")) of programs on \(member) to that VIP"
    }
  }

  private static func counts(to vips: [VIPConfiguration], at member: NodeName, _ cluster: Cluster) async -> [String:
    Int]
  {
    func ask(_ command: DrillProbe.Command) async -> ChannelAnswer? {
      await cluster.peers.request(command, of: member, timeout: .milliseconds(500))
    }
    if member == cluster.plan.node { return await counts(to: vips) }
    if cluster.peers.link.level(of: member) >= .numbered {
      return await ask(.countAllOwnConnections)?.decoded(as: [String: Int].self) ?? [:]
    }
    var found: [String: Int] = [:]
    for vip in vips.prefix(maximumSingleCount) {
      found[vip.name] = await ask(.countOwnConnections(vip.name))?.decoded(as: Int.self)
    }
    return found
  }

  /// By VIP, from one reading of the kernel's table. VIPs without such connections are left out.
  static func counts(to vips: [VIPConfiguration]) async -> [String: Int] {
    let names: [IPAddress: String] = vips.namesByAddress
    return await withCheckedContinuation { done in
      DispatchQueue.global().async {
        var counts: [String: Int] = [:]
        for one in (try? ConnectionTable.open(addresses: Set(NetlinkConnection.ownAddresses()))) ?? [] {
          guard let name: String = names[one.remote.address], names[one.local.address] != name else { continue }
          counts[name, default: 0] += 1
        }
        done.resume(returning: counts)
      }
    }
  }
}

extension [VIPConfiguration] {
  var namesByAddress: [IPAddress: String] {
    reduce(into: [:]) { names, vip in
      for prefix in vip.addresses { names[prefix.address] = vip.name }
    }
  }
}
