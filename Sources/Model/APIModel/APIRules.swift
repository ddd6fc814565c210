// GET /v1/rules: the settings in force that decide about holders, leaders and the health of servers. `afloat explain` reads them.

package import Control
package import Primitives

package struct APIRules: Codable, Equatable, Sendable {
  package struct Placement: Codable, Equatable, Sendable {
    /// The members that may hold or lead, the preferred one first.
    package var order: [String]
    /// The order comes from a hash, not from `prefer`.
    package var spread: Bool
    /// Null: never.
    @OrNull package var failbackMilliseconds: Int64? = nil
    package var automatic: Bool

    package init(_ name: String, voters: [NodeName], prefer: [NodeName]?, failback: Failback, automatic: Bool = true) {
      let ranks = voters.map { (UInt16.max - Preference.priority(vip: name, node: $0, prefer: prefer), $0) }
      order = ranks.sorted { $0 < $1 }.map(\.1.text)
      spread = prefer == nil
      self.automatic = automatic
      switch failback {
      case .never: break
      case .atOnce: failbackMilliseconds = 0
      case .after(let span): failbackMilliseconds = span.milliseconds
      }
    }

    enum CodingKeys: String, CodingKey {
      case order, spread, automatic
      case failbackMilliseconds = "failback_ms"
    }
  }

  package struct Health: Codable, Equatable, Sendable {
    package var checked: Bool
    package var rise: Int
    package var fall: Int
    package var everyMilliseconds: Int64
    package var downMilliseconds: Int64
    /// Failed requests that eject a server; null if none do.
    @OrNull package var ejectAfter: Int? = nil
    /// The pool that serves while all servers are down.
    @OrNull package var fallback: String? = nil

    package init(_ pool: PoolConfiguration) {
      checked = pool.check.kind != .none
      (rise, fall) = (pool.check.rise, pool.check.fall)
      (everyMilliseconds, downMilliseconds) = (pool.check.every.milliseconds, pool.check.down.milliseconds)
      ejectAfter = pool.passive?.failures
      fallback = pool.standIn
    }

    enum CodingKeys: String, CodingKey {
      case checked, rise, fall, fallback
      case everyMilliseconds = "every_ms"
      case downMilliseconds = "down_ms"
      case ejectAfter = "eject_after"
    }
  }

  package var vips: [String: Placement] = [:]
  package var services: [String: Placement] = [:]
  package var pools: [String: Health] = [:]

  package init(
    voters: [NodeName], vips: [VIPConfiguration], services: [ServiceConfiguration], pools: [PoolConfiguration]
  ) {
    for vip in vips {
      self.vips[vip.name] = Placement(vip.name, voters: voters, prefer: vip.prefer, failback: vip.failback)
    }
    for service in services {
      self.services[service.name] = Placement(
        LeasedService.slotName(of: service.name), voters: voters, prefer: service.prefer, failback: service.failback,
        automatic: service.isAutomatic)
    }
    for pool in pools { self.pools[pool.name] = Health(pool) }
  }
}

extension Endpoints {
  package static let rules = APIEndpoint<NoBody, APIRules>(get: "/v1/rules")
}
