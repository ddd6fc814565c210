// `health_port`: the paths of Patroni's health checks, for a balancer outside the cluster.

internal import APIModel
internal import AgentKit
internal import Control
internal import Intents
internal import Primitives
internal import Settings

struct HealthPorts: AgentPart, SidePortProviding {
  private static let lagUnits: [String: UInt64] = [
    "": 1, "B": 1, "kB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40,
  ]

  let coordinator: ServiceCoordinator
  let promotions: PendingPromotions

  func sidePorts(of configuration: Configuration, _ agent: any RunningAgent) -> [SidePort] {
    let hasIPv6: Bool = configuration.cluster?.members.contains { $0.addresses.contains { $0.family == .v6 } } == true
    let addresses: [IPAddress] = hasIPv6 ? [.anyV4, .anyV6] : [.anyV4]
    return configuration.services.flatMap { service -> [SidePort] in
      guard let port: UInt16 = service.healthPort else { return [] }
      return addresses.map { [name = service.name] address in
        SidePort(
          "services.\(name).health_port", at: .network(Endpoint(address: address, port: port)), terms: name,
          .http { respond(to: $0.target, about: name) })
      }
    }
  }

  private func respond(to target: String, about service: String) -> PlainResponse {
    let parts: [Substring] = target.split { $0 == "?" || $0 == "&" }
    let limit: Substring? = parts.dropFirst().last { $0.hasPrefix("lag=") }?.dropFirst(4)
    let lag: UInt64? = limit.flatMap(Self.bytes)
    guard parts.count == (lag == nil ? 1 : 2) else {
      return PlainResponse(400, "The only parameter is lag, as in ?lag=16MB.\n")
    }
    let (views, node): (ServiceViews, NodeName) = (coordinator.views, coordinator.plan.node)
    let role: ServiceView.Role? = views[node, service]?.role
    let leads: Bool = views.leader(of: service) == node
    let takesReads: Bool =
      views.isReplica(node, as: ServiceServers(service: service, role: .replica, maxLag: lag))
      && coordinator.cluster.overrides.intents.drains[node] == nil && !promotions.contains(service)
    let passes: Bool
    switch parts[0] {
    case "/", "/primary", "/master", "/leader", "/read-write": passes = leads
    case "/replica": passes = takesReads
    case "/read-only": passes = leads || takesReads
    case "/health": passes = role == .leader || role == .follower
    default: return PlainResponse(404, "The paths are /primary, /replica, /read-only and /health.\n")
    }
    let state: String = role == .leader || role == .follower ? "running" : "stopped"
    let shown: String = leads ? "primary" : role == .follower ? "replica" : "unknown"
    return PlainResponse(
      passes ? 200 : 503, "{\"state\": \"\(state)\", \"role\": \"\(shown)\"}\n", contentType: "application/json")
  }

  private static func bytes(_ text: Substring) -> UInt64? {
    let digits: Substring = text.prefix { $0.isASCII && $0.isNumber }
    guard let count: UInt64 = UInt64(digits), let unit: UInt64 = lagUnits[String(text.dropFirst(digits.count))] else {
      return nil
    }
    let (product, overflows): (UInt64, Bool) = count.multipliedReportingOverflow(by: unit)
    return overflows ? .max : product
  }
}
