// The addresses and ports that a change takes from clients. A trial sees only a whole busy listener fall quiet.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

struct LostEndpoints {
  private typealias Bind = DirectListener.Bind

  /// By listener or service, named as in a message: its endpoints at VIPs.
  private let before: [String: Set<Bind>]
  private let after: [String: Set<Bind>]
  /// The names of the earlier direct listeners, whose clients a trial does not see.
  private let direct: Set<String>
  private let remainingVIPs: Set<IPAddress>
  /// These had TLS, and now expect plain HTTP.
  private let unencrypted: Set<Endpoint>

  init(from before: Configuration, to after: Configuration) {
    (self.before, self.after) = (Self.served(before), Self.served(after))
    func binds(_ listeners: [ListenerConfiguration], hasTLS: Bool) -> Set<Endpoint> {
      Set(listeners.flatMap { one in one.bind.filter { (one.tls?.ports.contains($0.port) == true) == hasTLS } })
    }
    unencrypted = binds(before.listeners, hasTLS: true).intersection(
      binds(after.listeners.filter { $0.mode == .http }, hasTLS: false))
    direct = Set(before.directListeners.map { "listener \($0.name)" })
    remainingVIPs = Set(after.vips.flatMap(\.addresses).map(\.address))
  }

  private static func served(_ configuration: Configuration) -> [String: Set<Bind>] {
    let addresses = configuration.vips.flatMap(\.addresses).map(\.address)
    var all: [String: Set<Bind>] = [:]
    for listener in configuration.listeners {
      all["listener \(listener.name)"] = []
      for bind in listener.bind {
        for address in addresses
        where address == bind.address || bind.address.isUnspecified && bind.address.family == address.family {
          all["listener \(listener.name)"]?.insert(Bind(Endpoint(address: address, port: bind.port), isUDP: false))
        }
      }
    }
    for listener in configuration.directListeners { all["listener \(listener.name)"] = Set(listener.bind) }
    for service in configuration.services where !service.ports.isEmpty {
      let own = configuration.vips.first { $0.name == service.vip }?.addresses.map(\.address) ?? []
      all["service \(service.name)"] = Set(
        own.flatMap { address in service.ports.map { Bind(Endpoint(address: address, port: $0), isUDP: false) } })
    }
    return all
  }

  private func list(_ endpoints: Set<some Hashable>) -> String { endpoints.map { "\($0)" }.sorted().shortList }

  /// Ports that close altogether have a warning of their own.
  func warnings(openPorts: Set<UInt16>) -> [String] {
    let lost = Set(before.values.joined()).subtracting(after.values.joined()).filter {
      openPorts.contains($0.endpoint.port)
    }
    return lost.isEmpty ? [] : ["this change stops serving \(list(lost))"]
  }

  var risks: [Risk] {
    let plain = Risk(
      .endpointBroken, "\(list(unencrypted)) would stay open without TLS, so HTTPS clients would fail",
      remedy: "keep `tls`, remove the port from `bind`")
    let served = Set(after.values.joined())
    return (unencrypted.isEmpty ? [] : [plain])
      + before.sorted { $0.key < $1.key }.compactMap { name, old in
        after[name].flatMap { risk(of: name, lost: old.subtracting(served), old: old, new: $0) }
      }
  }

  private func risk(of name: String, lost: Set<Bind>, old: Set<Bind>, new: Set<Bind>) -> Risk? {
    guard !lost.isEmpty else { return nil }
    if new.isEmpty {
      // An operator who removes the VIP itself means to end its service.
      let isMistake = lost.contains { remainingVIPs.contains($0.endpoint.address) }
      return Risk(
        isMistake ? .endpointBroken : .endpointMoved,
        "\(name) would no longer listen on any VIP, so the clients of \(list(lost)) would fail",
        remedy: "correct its address")
    }
    // A port that stays open hides the loss of an address, because other clients or a monitor still arrive there.
    let (gained, ports) = (new.subtracting(old), Set(new.map(\.endpoint.port)))
    let hidden = lost.filter { ports.contains($0.endpoint.port) || direct.contains(name) }
    if gained.isEmpty, hidden.contains(where: { remainingVIPs.contains($0.endpoint.address) }) {
      return Risk(.endpointMoved, "\(name) would stop serving \(list(hidden))", remedy: "correct its address")
    }
    guard !gained.isEmpty, gained != new || !hidden.isEmpty else { return nil }
    return Risk(
      .endpointMoved, "\(name) would serve \(list(gained)) instead of \(list(lost)), and its clients may not follow",
      remedy: "add the new one first and remove the old one later")
  }
}
