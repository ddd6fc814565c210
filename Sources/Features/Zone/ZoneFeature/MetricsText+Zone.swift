// The metrics of the zone.

internal import APIModel
internal import AgentKit

extension MetricsText {
  mutating func zone(_ sources: APISources) {
    each(
      "zone_core_hears", .gauge, "1 if that core member receives this server's reports.",
      sources.shown.membership?.core ?? [],
      { [("member", $0.name), ("address", $0.address)] }, { $0.fault == nil ? 1 : 0 })
    guard let zone = sources.shown.zone else { return }
    let states = [
      ("alive", zone.alive), ("starting", zone.starting), ("draining", zone.draining), ("drained", zone.drained),
      ("silent", zone.silent),
    ]
    each("zone_servers", .gauge, "Servers of the zone by state.", states, { [("state", $0.0)] }, { $0.1 })
    one(
      "zone_servers_old_key", .gauge, "Servers whose key is not derived from the first key in cluster.key.", [],
      "\(zone.oldKey)")
  }
}
