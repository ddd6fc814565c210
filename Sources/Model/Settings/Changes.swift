// What one configuration changes of another, in words: for `afloat reload`, and for the record.

internal import Control
internal import Primitives

extension Configuration {
  /// What `next` changes, a line each: "pool app: server s3 192.0.2.3:80 is new". Empty if it means the same.
  package func changes(to next: Configuration) -> [String] {
    var lines: [String] = []
    if let cluster, let other = next.cluster {
      lines += Changes.named(
        "member", cluster.members.map { ($0.name.text, $0) }, other.members.map { ($0.name.text, $0) })
      var (before, after) = (cluster, other)
      before.members = []
      after.members = []
      after.drainShares = before.drainShares
      after.hasDefaultTiming = before.hasDefaultTiming
      (before.memberInterfaces, after.memberInterfaces) = ([:], [:])
      for name in other.members.map(\.name) where cluster.members.contains(where: { $0.name == name }) {
        lines += Changes.differences(
          "member \(name): interface", cluster.memberInterfaces[name] as Any, other.memberInterfaces[name] as Any)
      }
      lines += Changes.fields("cluster", before, after)
      lines += Changes.drainShares(cluster.drainShares, other.drainShares).map { "cluster: \($0)" }
    } else if cluster != nil || next.cluster != nil {
      lines.append(
        cluster == nil ? "the standalone balancer becomes a cluster" : "the cluster becomes a standalone balancer")
    }
    lines += vipChanges(to: next)
    lines += Changes.named("service", services.map { ($0.name, $0) }, next.services.map { ($0.name, $0) })
    lines += listenerChanges(to: next) + addressListChanges(to: next)
    for listener in listeners {
      guard let other = next.listeners.first(where: { $0.name == listener.name }) else { continue }
      lines += Changes.routes("listener \(listener.name)", listener.routes, other.routes)
    }
    for pool in pools {
      guard let other = next.pools.first(where: { $0.name == pool.name }) else {
        lines.append("pool \(pool.name) is removed")
        continue
      }
      // Servers by label come from the register, so they are no change of the file.
      let written = [pool, other].map { $0.labelled == nil ? $0.servers : [] }
      lines += Changes.named(
        "pool \(pool.name): server", written[0].map { ($0.name, $0) }, written[1].map { ($0.name, $0) })
      lines += Changes.labelled(pool.labelled, other.labelled).map { "pool \(pool.name): \($0)" }
      var (before, after) = (pool, other)
      after.labelled = before.labelled
      before.servers = []
      after.servers = []
      if before.discovery != nil, after.discovery != nil {
        let changed = Changes.tls("tls", before.discovery?.tls as Any, after.discovery?.tls as Any) ?? []
        lines += changed.map { "pool \(pool.name): \($0)" }
        before.discovery?.tls = nil
        after.discovery?.tls = nil
      }
      lines += Changes.fields("pool \(pool.name)", before, after)
    }
    for pool in next.pools where !pools.contains(where: { $0.name == pool.name }) {
      let names = pool.serverSource.map { [$0] } ?? pool.servers.map(\.name)
      lines.append("pool \(pool.name) is new: \(names.joined(separator: ", "))")
    }
    lines += alertChanges(to: next) + siteChanges(to: next) + cloudChanges(to: next) + bgpChanges(to: next)
    lines += Changes.fields("balancer", balancer, next.balancer)
    lines += Changes.fields("log", log, next.log)
    lines += Changes.fields("api", api, next.api)
    lines += Changes.fields("haproxy", haproxy, next.haproxy)
    return lines
  }
}

enum Changes {
  /// Longer values are not written out.
  private static let longestValue = 60

  /// Things with names: those that come, those that go, and what differs in the others.
  static func named<Value: Equatable>(
    _ kind: String, _ before: [(name: String, value: Value)], _ after: [(name: String, value: Value)]
  ) -> [String] {
    var lines: [String] = []
    for old in before {
      guard let new = after.first(where: { $0.name == old.name }) else {
        lines.append("\(kind) \(old.name) is removed")
        continue
      }
      lines += fields("\(kind) \(old.name)", old.value, new.value)
    }
    for new in after where !before.contains(where: { $0.name == new.name }) {
      lines.append("\(kind) \(new.name) is new")
    }
    return lines
  }

  /// Routes are told apart by their names or, without one, by what they match. Their order means something.
  static func routes(_ subject: String, _ before: [RouteConfiguration], _ after: [RouteConfiguration]) -> [String] {
    func named(_ routes: [RouteConfiguration]) -> [(name: String, value: RouteConfiguration)] {
      routes.map { route in
        var route = route
        let conditions = route.conditions.joined(separator: ", ")
        if !route.hasOwnName { route.name = conditions.isEmpty ? "for every request" : "for \(conditions)" }
        return (route.name, route)
      }
    }
    let (old, new) = (named(before), named(after))
    var lines = self.named("\(subject): route", old, new)
    let stay = (
      old.map(\.name).filter { name in new.contains { $0.name == name } },
      new.map(\.name).filter { name in old.contains { $0.name == name } }
    )
    if stay.0 != stay.1 { lines.append("\(subject): the order of the routes changes") }
    return lines
  }

  /// The stored properties that differ, by name, with both values where they are short.
  static func fields<Value: Equatable>(_ subject: String, _ before: Value, _ after: Value) -> [String] {
    if before == after { return [] }
    return differences("", before, after).map { "\(subject): \($0)" }
  }

  static func differences(_ path: String, _ before: Any, _ after: Any) -> [String] {
    let (left, right) = (words(before), words(after))
    if left == right { return [] }
    if let lines = tls(path, before, after) { return lines }
    if path == "check.uses_t_l_s" {
      let spoken = ["true": "yes", "false": "no"]
      return ["check.tls \(spoken[left] ?? "same as the server") → \(spoken[right] ?? "same as the server")"]
    }
    if path == "timeouts.allows_slow_bodies" {
      return ["timeouts.client_body now applies to each \(right == "false" ? "KiB" : "pause") of a body"]
    }
    if path == "pause_tolerance" { return ["profile is \(right == "none" ? "no longer" : "now") vm-fast"] }
    if path == "maximum_draining" { return differences("max_draining", before, after) }
    if path == "local_addresses" { return differences("address", before, after) }
    if path == "match.server_names" { return differences("match.sni", before, after) }
    // These may hold credentials.
    if path == "check.headers" { return ["\(path) changes"] }
    if path == "proxy_binds" { return ["the set of bind addresses that use proxy_protocol changes"] }
    if path == "is_automatic" {
      return [left == "true" ? "failover automatic → manual" : "failover manual → automatic"]
    }
    let mirrors = (Mirror(reflecting: before), Mirror(reflecting: after))
    if let old = mirrors.0.children.first?.label, let new = mirrors.1.children.first?.label, old != new,
      mirrors.0.displayStyle == .enum, !isWrittenOut(before)
    {
      return ["\(path) \(snakeCase(old)) → \(snakeCase(new))"]
    }
    // The payloads of checks are bytes, and may hold credentials.
    if path == "check.kind", ["tcp", "udp"].contains(mirrors.0.children.first?.label), !mirrors.1.children.isEmpty {
      return ["check.send or check.expect changes"]
    }
    if isWrittenOut(before) || mirrors.0.displayStyle != .struct || mirrors.1.displayStyle != .struct {
      guard max(left.count, right.count) <= longestValue else { return ["\(path) changes"] }
      return ["\(path) \(left) → \(right)"]
    }
    return zip(mirrors.0.children, mirrors.1.children).flatMap { old, new in
      let name = snakeCase(old.label ?? "")
      return differences(path.isEmpty ? name : "\(path).\(name)", old.value, new.value)
    }
  }

  /// Values that have a text of their own.
  private static func isWrittenOut(_ value: Any) -> Bool { value is TimeSpan || value is any CustomStringConvertible }

  private static func words(_ value: Any) -> String {
    if let span = value as? TimeSpan { return Quantities.text(span) }
    if case .after(let span)? = value as? Failback { return Quantities.text(span) }
    if value as? Failback == .atOnce { return "at_once" }
    if case .hash(let subject)? = value as? BalanceAlgorithm { return "hash of \(words(subject))" }
    let mirror = Mirror(reflecting: value)
    if mirror.displayStyle == .optional { return mirror.children.first.map { words($0.value) } ?? "none" }
    if mirror.displayStyle == .collection {
      return "[" + mirror.children.map { words($0.value) }.joined(separator: ", ") + "]"
    }
    let text = "\(value)"
    if mirror.displayStyle == .enum, mirror.children.isEmpty, !isWrittenOut(value) { return snakeCase(text) }
    return text.isEmpty ? "none" : text
  }

  private static func snakeCase(_ camelCase: String) -> String {
    camelCase.reduce(into: "") { result, character in
      if character.isUppercase { result += "_" }
      result += character.lowercased()
    }
  }
}
