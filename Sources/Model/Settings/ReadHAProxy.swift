// `haproxy:`. It is read after the listeners and pools, which its names refer to.

import Control
import Primitives

extension Reader {
  private static let maximumSockets: Int = 16
  /// sockaddr_un holds 108 bytes with the final zero.
  private static let longestSocketPath: Int = 107
  private static let maximumProxies: Int = 4_096
  private static let longestForeignName: Int = 255
  private static let socketShape: String = "{listen: /run/haproxy/admin.sock, mode: 660, level: admin}"

  func haproxy(_ field: Field, _ configuration: Configuration) -> Configuration.HAProxy {
    var section: Configuration.HAProxy = Configuration.HAProxy()
    let keys: Keys = Keys(["sockets", "statistics_port", "names", "frontends", "backends"])
    guard let fields: Fields = self.fields(field, keys, shape: "{sockets: [\(Self.socketShape)]}") else {
      return section
    }
    if let list: Field = fields["sockets"] {
      var seen: Set<String?> = []
      section.sockets =
        distinct(list, atMost: Self.maximumSockets, item: Self.socketShape) { item in
          if let place: Field = item["listen"], !seen.insert(place.text).inserted {
            add(place.position, "\(place.path) is listed twice", "keep one socket for each path or address")
          }
          return runtimeSocket(item)
        } ?? []
    }
    section.statistics = integer(fields["statistics_port"], 1...65_535).map {
      Endpoint(address: IPAddress(v4: 0x7f00_0001), port: UInt16($0))
    }
    let shape: String = "{listeners: {web-443: web}, pools: {app-b3: app}, servers: {app/b-1: \"b:1\"}}"
    let names: Fields? = fields["names"].flatMap {
      self.fields($0, Keys(["listeners", "pools", "servers"]), shape: shape)
    }
    let pools: [PoolConfiguration] = configuration.pools
    section.names.listeners = foreignNames(names?["listeners"], of: configuration.listeners.map(\.name))
    section.names.pools = foreignNames(names?["pools"], of: pools.map(\.name))
    section.names.servers = foreignNames(
      names?["servers"], of: pools.flatMap { pool in pool.servers.map { "\(pool.name)/\($0.name)" } })
    (section.frontends, section.backends) = (proxyModes(fields["frontends"]), proxyModes(fields["backends"]))
    return section
  }

  private func proxyModes(_ field: Field?) -> [String: ProxyMode] {
    guard let field else { return [:] }
    guard case .mapping(let pairs) = field.value.content, pairs.count <= Self.maximumProxies,
      pairs.allSatisfy({ Self.isForeignName($0.key) })
    else {
      wrongType(
        field, "a map from at most \(Self.maximumProxies) of HAProxy's names to their modes", example: "{stats: http}")
      return [:]
    }
    var modes: [String: ProxyMode] = [:]
    for pair in pairs { modes[pair.key] = choice(field[pair.key], ["http": .http, "tcp": .tcp]) }
    return modes
  }

  private static func isForeignName(_ name: String) -> Bool {
    (1...longestForeignName).contains(name.utf8.count) && name.utf8.allSatisfy { (33...126).contains($0) }
  }

  private func runtimeSocket(_ field: Field) -> Configuration.HAProxy.Socket? {
    guard
      let fields: Fields = self.fields(
        field, Keys(["listen", "user", "group", "mode", "level"]), shape: Self.socketShape),
      let listen: Field = required(fields, "listen", "a path, or ADDRESS:PORT", { $0 })
    else { return nil }
    let level: Configuration.HAProxy.Socket.Level =
      choice(fields["level"], ["user": .user, "operator": .operator, "admin": .admin]) ?? .operator
    guard listen.text?.contains("/") == true else {
      for key in ["user", "group", "mode"].compactMap({ fields[$0] })
        + [fields["level"]].compactMap({ level == .admin ? $0 : nil })
      {
        add(
          key.keyPosition, "\(key.path): a socket on the network is read-only, and has no owner",
          "remove this key, or listen on a path")
      }
      return endpoint(listen, wildcard: true, example: "127.0.0.1:9999").map {
        .init(place: .network($0), level: level == .user ? .user : .operator)
      }
    }
    guard let path: String = absolutePath(listen, example: "/run/haproxy/admin.sock") else { return nil }
    if path.utf8.count > Self.longestSocketPath {
      add(listen.position, "\(listen.path) is too long", "a socket's path has at most \(Self.longestSocketPath) bytes")
    }
    let user: String? = text(fields["user"], "a user", example: "haproxy")
    let group: String? = text(fields["group"], "a group", example: "haproxy")
    return .init(
      place: .unix(path: path, user: user, group: group, mode: fields["mode"].flatMap(socketMode) ?? 0o600),
      level: level)
  }

  private func socketMode(_ field: Field) -> UInt32? {
    if let mode: UInt32 = field.text.flatMap({ UInt32($0, radix: 8) }), mode <= 0o777 { return mode }
    wrongType(field, "three octal digits", example: "660")
    return nil
  }

  private func foreignNames(_ field: Field?, of known: [String]) -> [String: String] {
    guard let field else { return [:] }
    guard case .mapping(let pairs) = field.value.content else {
      wrongType(field, "a map from the names in this file to HAProxy's", example: "{app-b3: app}")
      return [:]
    }
    var names: [String: String] = [:]
    let known: Set<String> = Set(known)
    for entry in pairs.map({ (key: $0.key, field: field.entry($0)) }) {
      guard let name: String = entry.field.text, Self.isForeignName(name) else {
        wrongType(
          entry.field, "a name of up to \(Self.longestForeignName) ASCII characters without spaces", example: "app")
        continue
      }
      if !known.contains(entry.key) {
        remarks.append("\(entry.field.path) has no effect, because this file has no such name")
      }
      names[entry.key] = name
    }
    return names
  }
}
