// The socket of FRR's bgpd, as vtysh uses it. A command ends with a zero byte, and a response with three and a status.

internal import FoundationEssentials
package import Primitives

package struct FRR: Dialect {
  package let name = "FRR"
  package let usualSocket = "/run/frr/bgpd.vty"

  package init() {}

  package func isComplete(_ response: [UInt8]) -> Bool { response.dropLast().suffix(3) == [0, 0, 0] }

  package func poll(sessions: [String], addresses: [IPAddress], _ ask: Ask) throws(DaemonError) -> DaemonState {
    let neighbours = try Self.show([String: Neighbour].self, "neighbors", ask).sorted { $0.key < $1.key }
    var state = try DaemonState(neighbours.map { $0.value.session(named: $0.key) }, wanted: sessions)
    state.revision = neighbours.flatMap(\.value.routeMaps).joined(separator: " ")
    for address in addresses {
      state.exports[address] = []
      let carriers = Set(state.sessions.filter { $0.carries(address.family) }.map(\.name))
      if carriers.isEmpty { continue }
      let route = try Self.show(Route.self, "ipv\(address.family.rawValue) unicast \(address)/\(address.bitCount)", ask)
      state.exports[address] = carriers.intersection(route.receivers)
    }
    // The interface has each address as a /31 or /127, which `redistribute connected` exports.
    for address in addresses where state.leak == nil && state.exports[address] != [] {
      guard let pair = AddressPrefix(address: address, length: address.bitCount - 1)?.network,
        addresses.count(where: pair.contains) == 1
      else { continue }
      let route = try Self.show(Route.self, "ipv\(address.family.rawValue) unicast \(pair)", ask)
      if !route.receivers.isEmpty { state.leak = pair }
    }
    // During its update-delay FRR neither installs nor sends routes, so its sessions are of no use yet.
    if state.exports.values.allSatisfy(\.isEmpty), state.sessions.contains(where: \.isEstablished),
      let families = try? Self.show([String: Summary].self, "summary", ask),
      families.values.contains(where: { $0.updateDelayInProgress == true })
    {
      for index in state.sessions.indices where state.sessions[index].isEstablished {
        state.sessions[index].state = "in update-delay"
      }
    }
    return state
  }

  private static func show<Value: Decodable>(_ type: Value.Type, _ topic: String, _ ask: Ask) throws(DaemonError)
    -> Value
  {
    // The decoder traps on some invalid UTF-8, and a router chooses parts of the text.
    let body = try ask(Array("show bgp \(topic) json\0".utf8)).dropLast(4).map { $0 < 32 ? 32 : $0 < 127 ? $0 : 63 }
    guard let value = try? JSONDecoder().decode(type, from: Data(body)) else {
      throw DaemonError("unexpected response to `show bgp \(topic)`: \(String(decoding: body, as: UTF8.self).shown)")
    }
    return value
  }
}

private struct Summary: Decodable { var updateDelayInProgress: Bool? }

private struct Neighbour: Decodable {
  struct Family: Decodable { var routeMapForOutgoingAdvertisements: String? }
  struct Agreement: Decodable { var advertisedAndReceived: Bool? }
  struct Capabilities: Decodable { var multiprotocolExtensions: [String: Agreement]? }
  struct BFD: Decodable { var status: String? }
  struct Restart: Decodable {
    var localGrMode, remoteGrMode: String?
    /// The wait for a restarting router. FRR 10.5 and later use the second key.
    var gracefulRestartTimerMsecs, gracefulRestartTimerSec: Int?
  }

  var bgpState: String
  var bgpTimerHoldTimeMsecs: Int?
  var minBtwnAdvertisementRunsTimerMsecs: Int?
  var lastResetDueTo: String?
  var addressFamilyInfo: [String: Family]?
  var neighborCapabilities: Capabilities?
  var peerBfdInfo: BFD?
  var gracefulRestartInfo: Restart?

  var routeMaps: [String] { (addressFamilyInfo ?? [:]).values.compactMap(\.routeMapForOutgoingAdvertisements).sorted() }

  func session(named name: String) -> Session {
    var session = Session(name: name, state: bgpState)
    for family in [IPAddress.Family.v4, .v6] {
      let key = "ipv\(family.rawValue)Unicast"
      let isAgreed = neighborCapabilities?.multiprotocolExtensions.map { $0[key]?.advertisedAndReceived == true }
      if addressFamilyInfo?[key] != nil, isAgreed ?? true { session.families.insert(family) }
    }
    session.neighbour = name
    session.hasBFD = peerBfdInfo?.status == "Up"
    session.delaysUpdates = (minBtwnAdvertisementRunsTimerMsecs ?? 0) > 0
    session.lastError = session.isEstablished ? nil : lastResetDueTo?.shown
    session.holdSeconds = session.isEstablished ? bgpTimerHoldTimeMsecs.map { $0 / 1_000 } : nil
    session.isRouterRestarting =
      (gracefulRestartInfo?.gracefulRestartTimerMsecs ?? gracefulRestartInfo?.gracefulRestartTimerSec) != nil
    session.restartsGracefully =
      gracefulRestartInfo?.localGrMode?.hasPrefix("Restart") == true
      && ["Helper", "Restart"].contains(gracefulRestartInfo?.remoteGrMode)
    return session
  }
}

private struct Route: Decodable {
  struct Receiver: Decodable {}
  struct Choice: Decodable { var overall: Bool? }
  struct Path: Decodable {
    var sourced: Bool?
    var bestpath: Choice?
    /// With add-path, each path has its own list.
    var advertisedTo: [String: Receiver]?
  }

  var advertisedTo: [String: Receiver]?
  var paths: [Path]?

  /// FRR also passes on a route that it has learnt from a router. That is no announcement of this host.
  var receivers: [String] {
    (paths ?? []).filter { $0.sourced == true }.flatMap { path in
      (path.advertisedTo ?? (path.bestpath?.overall == true ? advertisedTo : nil) ?? [:]).keys
    }
  }
}
