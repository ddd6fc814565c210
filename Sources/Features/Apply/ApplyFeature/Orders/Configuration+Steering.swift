// Changes of `serve` and of direct listeners that reset connections, or that members cannot load one after the other.

internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Configuration {
  /// Clients connect again at once, so no trial would notice.
  func refuseSteeringChanges(to after: Configuration) throws {
    func refusal(_ cause: String) -> Refusal {
      Refusal(.conflict, cause, advice: "choose a quiet time, then override with --force", override: "--force")
    }
    if let cause = endsOfSharing(in: after).first { throw refusal(cause) }
    for (direct, proxied, way) in [(self, after, "from"), (after, self, "to")] {
      let binds = proxied.listeners.flatMap(\.bind)
      let addresses = Set(proxied.vips.flatMap(\.addresses).map(\.address))
      for endpoint in direct.directTCPEndpoints where addresses.contains(endpoint.address) {
        if binds.contains(where: { $0.port == endpoint.port && $0.address.receives(at: endpoint.address) }) {
          throw refusal("\(endpoint) changes \(way) `mode: direct`, which interrupts its connections")
        }
      }
    }
  }

  /// Warnings.
  func interruptions(by after: Configuration) -> [String] {
    let move = "an address changes to another VIP; if that VIP has another holder, its open connections are reset"
    return endsOfSharing(in: after) + (movesAddresses(to: after) ? [move] : [])
  }

  private func endsOfSharing(in after: Configuration) -> [String] {
    vips.filter { old in old.servesAll && after.vips.contains { $0.name == old.name && !$0.servesAll } }.map {
      "VIP \($0.name) changes from `serve: all` to holder, which interrupts the other members' connections"
    }
  }

  /// While members know an address under different VIPs it has two holders, so they must all change at once.
  func movesAddresses(to after: Configuration) -> Bool { sharesAddress(with: after) { $0.name != $1.name } }

  /// No planned move is possible during a change to or from BGP or steering, so all members change at once.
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
    (bgp == nil) == (other.bgp == nil) && servesAll == other.servesAll && isOnEveryVoter == other.isOnEveryVoter
      && steering?.hasDirectListeners == other.steering?.hasDirectListeners
  }
}
