// Derives each VIP's steering from `serve` and the listeners, and refuses the features that steering excludes.

import Control
import Primitives

extension Reader {
  /// Comes after all sections are read. It uses only the file, so every member gets the same result.
  func checkSteering(_ top: Fields, _ configuration: inout Configuration, _ references: References) {
    // A listener with an error of its own is missing.
    let hasAllListeners = problems.isEmpty
    checkDirectBinds(configuration, references)
    checkDirectPools(top["pools"], configuration, references)
    var sharedCount = 0
    for (index, written) in configuration.vips.enumerated() {
      var vip = written
      let addresses = vip.addresses.map(\.address)
      let direct = configuration.directListeners.filter { $0.bind.contains { addresses.contains($0.endpoint.address) } }
      guard vip.servers == .all || !direct.isEmpty, let field = top["vips"]?[vip.name] else { continue }
      func refuse(_ cause: String, _ remedy: String) {
        let subject = written.servers == .all ? "`serve: all`" : "direct listener \"\(direct[0].name)\""
        add((field["serve"] ?? field).keyPosition, "\(field.path): \(subject) \(cause)", remedy)
      }
      var steering = vip.steering ?? VIPSteering()
      steering.hasDirectListeners = !direct.isEmpty
      let pools = direct.flatMap { configuration.pools.standIns(behind: $0.pool) }
      steering.hasDirectMembers = pools.contains { $0.servers.contains { $0.member != nil } }
      if steering.servesAll {
        steering.shared = addresses.flatMap { address in
          Set(configuration.listeners.flatMap { $0.endpoints(at: address) }).sorted { $0.port < $1.port }
        }
        if steering.shared.isEmpty, direct.isEmpty, hasAllListeners {
          refuse("has no effect, because no listener binds the VIP", "add a listener, or remove `serve`")
        }
        sharedCount += steering.shared.count
        guard sharedCount <= VIPSteering.maximumSharedCount else {
          return refuse(
            "brings such VIPs to \(sharedCount) ports",
            "at most \(VIPSteering.maximumSharedCount) are supported, counting each address")
        }
      }
      vip.steering = steering
      if !vip.requires.contains(where: { $0.kind == .balancer }) { vip.requires.insert(Requirement(.balancer), at: 0) }
      if let (cause, remedy) = exclusion(of: vip, configuration) { refuse(cause, remedy) }
      configuration.vips[index] = vip
    }
  }

  private func exclusion(of vip: VIPConfiguration, _ file: Configuration) -> (cause: String, remedy: String)? {
    let undo = vip.servers == .all ? "remove `serve`" : "use mode: tcp"
    if let service = file.services.first(where: { $0.vip == vip.name }) {
      return (
        "cannot use the VIP of service \"\(service.name)\", which only the leader may serve",
        "use another VIP, or \(undo)"
      )
    }
    if vip.lease != nil {
      return ("cannot be combined with quorum, which lets only one node use the address", "remove `quorum`, or \(undo)")
    }
    if vip.reach != nil {
      return ("cannot use a cloud address, because clouds drop other machines' responses from it", undo)
    }
    let ofSites = file.dns.map { $0.localAddresses + $0.sites.flatMap(\.addresses) } ?? []
    if vip.addresses.contains(where: { ofSites.contains($0.address) }) {
      return (
        "cannot use a site's address, because its holder alone represents the site", "use another VIP, or \(undo)"
      )
    }
    if file.cluster?.adopt != nil {
      return (
        "cannot be combined with cluster.adopt", "finish the adoption from keepalived first, then remove cluster.adopt"
      )
    }
    if vip.servers.areSteered, let count = file.cluster?.members.count, count > VIPSteering.maximumMemberCount {
      return (
        "passes packets between at most \(VIPSteering.maximumMemberCount) members, but the cluster has \(count)",
        "let the other machines join as servers of the zone, or \(undo)"
      )
    }
    return nil
  }
}
