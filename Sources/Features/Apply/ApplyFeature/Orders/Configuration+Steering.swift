// Changes of `serve` and of direct listeners that reset connections, or that members cannot load one after the other.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Configuration {
  /// Clients connect again at once, so no trial would notice. No member can see whether the routers are ready for BGP.
  func interruptions(by after: Configuration) -> [Risk] {
    var causes: [String] = endsOfSharing(in: after)
    for (direct, proxied, way) in [(self, after, "from"), (after, self, "to")] {
      let binds = proxied.listeners.flatMap(\.bind)
      let addresses = Set(proxied.vips.flatMap(\.addresses).map(\.address))
      for endpoint in direct.directTCPEndpoints where addresses.contains(endpoint.address) {
        if binds.contains(where: { $0.port == endpoint.port && $0.address.receives(at: endpoint.address) }) {
          causes.append("\(endpoint) changes \(way) `mode: direct`, which interrupts its connections")
        }
      }
    }
    let routed: [Risk] = vips.filter { old in
      after.vips.contains { $0.name == old.name && (old.announcement != .bgp) != ($0.announcement != .bgp) }
    }.map {
      Risk(
        .trafficInterrupted,
        "VIP \($0.name) changes \($0.announcement != .bgp ? "to" : "from") `reach: bgp`, which interrupts its traffic",
        remedy: "keep it until the routers are prepared")
    }
    return routed + causes.map { Risk(.trafficInterrupted, $0, remedy: "leave it for a quiet time") }
  }

  private func endsOfSharing(in after: Configuration) -> [String] {
    vips.filter { old in old.servers == .all && after.vips.contains { $0.name == old.name && $0.servers != .all } }.map
    {
      "VIP \($0.name) changes from `serve: all` to holder, which interrupts the other members' connections"
    }
  }

  /// While members know an address under different VIPs it has two holders, so they must all change at once.
  func movesAddresses(to after: Configuration) -> Bool { sharesAddress(with: after) { $0.name != $1.name } }

  /// No planned move is possible during a change of `reach` or steering, so all members change at once.
  func changesReach(to after: Configuration) -> Bool { sharesAddress(with: after) { !$0.isReached(like: $1) } }

  private func sharesAddress(with after: Configuration, where differ: (VIPConfiguration, VIPConfiguration) -> Bool)
    -> Bool
  {
    vips.contains { old in
      after.vips.contains {
        differ(old, $0) && !Set($0.addresses.map(\.address)).isDisjoint(with: old.addresses.map(\.address))
      }
    }
  }

  var directTCPEndpoints: [Endpoint] { directListeners.flatMap(\.bind).filter { !$0.isUDP }.map(\.endpoint) }
}

extension VIPConfiguration {
  /// These settings enter the heartbeats' address digest. No planned move goes to a member with another digest.
  func isReached(like other: VIPConfiguration) -> Bool {
    (announcement == .bgp) == (other.announcement == .bgp)
      && (servers == other.servers || !servers.areSteered && !other.servers.areSteered)
      && steering?.hasDirectListeners == other.steering?.hasDirectListeners
      && reach?.kind == other.reach?.kind
  }
}
