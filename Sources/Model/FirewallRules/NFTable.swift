// One table of nftables with its sets, which turns the expressions of a rule into conditions and verdicts.

internal import APIModel
internal import Primitives

struct NFTable {
  private static let stateBits: [String: UInt8] = [
    "invalid": 1, "established": 2, "related": 4, "new": 8, "untracked": 64,
  ]
  /// Headers above IP, which only packets of their protocol have.
  private static let transports: Set<String> = [
    "tcp", "udp", "udplite", "sctp", "dccp", "icmp", "icmpv6", "igmp", "ah", "esp", "comp", "gre",
  ]
  /// These statements may end a rule, and do nothing else to the packet.
  private static let filters: [String] = [
    "limit", "quota", "set", "map", "meter", "ct count", "ct helper", "ct timeout", "ct expectation", "flow", "dup",
    "secmark",
  ]
  /// A new value in one of these fields changes no condition that is understood.
  private static let harmlessFields: Set<String> = [
    "dscp", "ecn", "ttl", "hoplimit", "flowlabel", "id", "checksum", "window",
  ]

  /// `inet filter`.
  let place: String
  /// iptables gives every rule a counter.
  private(set) var hasNativeRules: Bool = false
  /// By `@name`.
  private var sets: [String: JSONValue] = [:]
  /// Packets change these sets, and the ruleset's version does not show that.
  private var changingSets: Set<String> = []

  init(place: String) { self.place = place }

  /// Takes a set, a map or a rule of this table.
  mutating func note(_ value: JSONValue) {
    if let name: String = value["name"]?.text { sets["@" + name] = value["elem"] ?? .list([]) }
    guard let expressions: [JSONValue] = value["expr"]?.list else { return }
    if !expressions.contains(where: { $0["counter"] != nil }) { hasNativeRules = true }
    changingSets.formUnion(expressions.compactMap { ($0["set"]?["set"] ?? $0["map"]?["map"])?.text })
  }

  /// One rule for each statement that affects the packet, and for each entry of a verdict map.
  func rules(_ expressions: [JSONValue], text: String) -> [FirewallRule] {
    var conditions: [FirewallCondition] = []
    var rules: [FirewallRule] = []
    for (index, expression) in expressions.enumerated() {
      if let match: JSONValue = expression["match"] {
        conditions += self.conditions(match["left"] ?? .null, match["op"]?.text ?? "", match["right"] ?? .null)
      } else if let map: JSONValue = expression["vmap"] {
        rules += entries(of: map).map { FirewallRule(conditions + $0.conditions, $0.verdict, text: text) }
        conditions.append(.unknown)
      } else if let verdict: FirewallVerdict = verdict(expression) {
        rules.append(FirewallRule(conditions + Self.impliedConditions(expression), verdict, text: text))
      } else if expression["queue"] != nil {
        rules += FirewallRule.queueing(conditions, text: text)
      } else if let xt: JSONValue = expression["xt"] {
        // An older nft does not tell matches from targets, but a target comes last.
        if xt["type"]?.text.map({ $0 == "target" }) ?? (index == expressions.count - 1) {
          rules += IPTables.rules(ofTarget: xt["name"]?.text ?? "", options: nil, conditions, text: text)
        } else if xt["name"]?.text != "comment" {
          conditions.append(IPTables.condition(ofModule: xt["name"]?.text ?? ""))
        }
      } else if Self.filters.contains(where: { expression[$0] != nil }) {
        conditions.append(.selective)
      } else if !["counter", "log", "mangle", "continue", "last", "reset"].contains(where: { expression[$0] != nil }) {
        rules.append(FirewallRule(conditions, .unknown, text: text))
      }
    }
    return rules
  }

  private func entries(of map: JSONValue) -> [(conditions: [FirewallCondition], verdict: FirewallVerdict)] {
    guard let key: JSONValue = map["key"], let all: [JSONValue] = elements(map["data"] ?? .null),
      all.allSatisfy({ $0.list?.count == 2 })
    else { return [([.unknown], .unknown)] }
    let pairs: [[JSONValue]] = all.compactMap(\.list)
    return pairs.compactMap { (pair: [JSONValue]) in
      guard let verdict: FirewallVerdict = verdict(pair[1]) else { return nil }
      guard Self.isCatchAll(pair[0]) else {
        return (conditions(key, "==", .object(["set": .list([pair[0]])])), verdict)
      }
      let others: [JSONValue] = pairs.map { $0[0] }.filter { !Self.isCatchAll($0) }
      return (conditions(key, "!=", .object(["set": .list(others)])), verdict)
    }
  }

  private static func isCatchAll(_ element: JSONValue) -> Bool { (element["elem"]?["val"] ?? element).text == "*" }

  private func verdict(_ value: JSONValue) -> FirewallVerdict? {
    func has(_ names: String...) -> Bool { names.contains { value[$0] != nil } }
    if has("accept", "snat", "masquerade") { return .accept }
    if has("drop", "reject") { return .drop }
    if has("dnat", "redirect", "tproxy") { return .translate }
    if has("return") { return .return }
    if has("notrack") { return .untrack }
    if let target = value["jump"]?["target"]?.text { return .jump("\(place) \(target)") }
    if let target = value["goto"]?["target"]?.text { return .go("\(place) \(target)") }
    guard let key: JSONValue = value["mangle"]?["key"] else { return nil }
    if key["ct"]?["key"]?.text == "zone" { return .track }
    if key["meta"]?["key"]?.text == "pkttype" { return .unknown }
    guard let payload: JSONValue = key["payload"], payload["protocol"]?.text != "ether" else { return nil }
    let field: String = payload["field"]?.text ?? ""
    return ["daddr", "dport"].contains(field) ? .translate : Self.harmlessFields.contains(field) ? nil : .unknown
  }

  /// nft does not print the matches that it adds for a statement.
  private static func impliedConditions(_ statement: JSONValue) -> [FirewallCondition] {
    let target: JSONValue? = statement["dnat"] ?? statement["redirect"] ?? statement["tproxy"]
    // A map of destinations leaves the packets alone for which it has no entry.
    if (target?["addr"]?["map"] ?? target?["port"]?["map"]) != nil { return [.unknown] }
    if let header: String = statement["mangle"]?["key"]?["payload"]?["protocol"]?.text { return presence(of: header) }
    switch statement["reject"]?["type"]?.text {
    case "icmp": return [.family(.v4)]
    case "icmpv6": return [.family(.v6)]
    case "tcp reset": return presence(of: "tcp")
    default: return []
    }
  }

  private static func presence(of header: String) -> [FirewallCondition] {
    if header == "ip" || header == "ip6" { return [.family(header == "ip" ? .v4 : .v6)] }
    return transports.contains(header) ? [.transport(FirewallPacket.Transport.numbers(named: header))] : []
  }

  private func conditions(_ left: JSONValue, _ operation: String, _ right: JSONValue) -> [FirewallCondition] {
    let field: JSONValue = left["&"]?.list?.first ?? left
    // A match on a field that the packet lacks fails, also if it is negated.
    let header: [FirewallCondition] =
      field["ct"]?["key"]?.text == "status"
      ? [.connectionState(["new", "established", "related"])]
      : Self.presence(of: field["payload"]?["protocol"]?.text ?? "")
    guard let values: [JSONValue] = elements(right) else {
      return header + [field["payload"]?["field"]?.text == "saddr" ? .selective : .unknown]
    }
    if values.contains(where: Self.isCatchAll) {
      let isKnown: Bool = operation == "==" && condition(on: left, []) != nil
      return header + (isKnown ? [] : [.unknown])
    }
    if field["ct"]?["key"]?.text == "state" {
      let test: ((UInt8) -> Bool)? = Self.bitTest(left, operation, right, values) { Self.stateBits[$0] }
      return [test.map { test in .connectionState(Set(Self.stateBits.filter { test($0.value) }.keys)) } ?? .unknown]
    }
    if field["payload"]?["protocol"]?.text == "tcp", field["payload"]?["field"]?.text == "flags" {
      let test: ((UInt8) -> Bool)? = Self.bitTest(left, operation, right, values, FirewallPacket.flag(named:))
      return header + [test.map { .tcpFlags(Set((0...UInt8.max).filter($0))) } ?? .unknown]
    }
    guard let condition: FirewallCondition = condition(on: left, values) else { return header + [.unknown] }
    switch operation {
    case "==", "in": return header + [condition]
    case "!=", "!": return header + [.not(condition)]
    default: return header + [.unknown]
    }
  }

  /// That `left` has one of the values. Nil if that is not understood.
  private func condition(on left: JSONValue, _ values: [JSONValue]) -> FirewallCondition? {
    let texts: Set<String>? = values.allSatisfy { $0.text != nil } ? Set(values.compactMap(\.text)) : nil
    if let payload: JSONValue = left["payload"] {
      switch (payload["protocol"]?.text, payload["field"]?.text) {
      case ("ip", "saddr"), ("ip6", "saddr"): return Self.ranges(values).map(FirewallCondition.source)
      case ("ip", "daddr"), ("ip6", "daddr"): return Self.ranges(values).map(FirewallCondition.destination)
      case ("ip", "protocol"), ("ip6", "nexthdr"): return Self.numbers(values).map(FirewallCondition.transport)
      case ("udp", "dport"), ("tcp", "dport"), ("th", "dport"):
        return Self.ports(values).map(FirewallCondition.destinationPort)
      default: return nil
      }
    }
    switch left["meta"]?["key"]?.text {
    case "iif", "iifname": return texts.map { .interface(.input, Array($0)) }
    case "oif", "oifname": return texts.map { .interface(.output, Array($0)) }
    case "pkttype": return texts.map(FirewallCondition.packetType)
    case "l4proto": return Self.numbers(values).map(FirewallCondition.transport)
    case "nfproto", "protocol":
      return texts == ["ipv4"] || texts == ["ip"]
        ? .family(.v4) : texts == ["ipv6"] || texts == ["ip6"] ? .family(.v6) : nil
    default: break
    }
    if left["ct"]?["key"]?.text == "status", texts == ["dnat"] { return .exceptional }
    guard let fib: JSONValue = left["fib"] else { return nil }
    let keys: [String] = fib["flags"]?.list?.compactMap(\.text) ?? [fib["flags"]?.text ?? ""]
    if fib["result"]?.text == "oif", keys.contains("saddr"), case .bool(false)? = values.first { return .exceptional }
    return fib["result"]?.text == "type" && keys == ["daddr"] ? texts.map(FirewallCondition.destinationType) : nil
  }

  /// A match on a field of bits, perhaps under a mask. A set lists alternatives, but a plain list is one value.
  private static func bitTest(
    _ left: JSONValue, _ operation: String, _ right: JSONValue, _ values: [JSONValue], _ bit: (String) -> UInt8?
  ) -> ((UInt8) -> Bool)? {
    func bits(_ value: JSONValue) -> UInt8? {
      guard let parts: [JSONValue] = value["|"]?.list ?? value.list else {
        return value.text.flatMap(bit) ?? value.number.flatMap { UInt8(exactly: $0) }
      }
      let all: [UInt8?] = parts.map(bits)
      return all.contains(nil) ? nil : all.reduce(0) { $0 | ($1 ?? 0) }
    }
    let isSet: Bool = right["set"] != nil || right.text?.hasPrefix("@") == true
    let wanted: [UInt8?] = isSet ? values.map(bits) : [bits(right)]
    guard let mask: UInt8 = bits(left["&"]?.list?.last ?? .number(0xff)), !wanted.contains(nil) else { return nil }
    switch (operation, isSet) {
    case ("==", _), ("in", true): return { wanted.contains($0 & mask) }
    case ("!=", _): return { !wanted.contains($0 & mask) }
    case ("in", false): return { $0 & mask & (wanted[0] ?? 0) != 0 }
    case ("!", false): return { $0 & mask & (wanted[0] ?? 0) == 0 }
    default: return nil
    }
  }

  /// The members of a set, named or not; a single value is a set of one. Nil if they are not known.
  private func elements(_ value: JSONValue) -> [JSONValue]? {
    if let name = value.text, name.hasPrefix("@") {
      return changingSets.contains(name) ? nil : sets[name].flatMap(elements)
    }
    let list: [JSONValue] = value["set"].map { $0.list ?? [$0] } ?? value.list ?? [value]
    // Elements with a time-out or a comment are wrapped.
    return list.map { $0["elem"]?["val"] ?? $0 }
  }

  private static func ranges(_ values: [JSONValue]) -> [ClosedRange<IPAddress>]? {
    var ranges: [ClosedRange<IPAddress>] = []
    for value in values {
      if let address = value.text.flatMap({ IPAddress($0) }) {
        ranges.append(address...address)
      } else if let prefix = value["prefix"], let address = prefix["addr"]?.text.flatMap({ IPAddress($0) }),
        let length = prefix["len"]?.number,
        let whole = AddressPrefix(address: address, length: Int(clamping: length))
      {
        ranges.append(whole.range)
      } else if let bounds = value["range"]?.list, bounds.count == 2,
        let first = bounds[0].text.flatMap({ IPAddress($0) }), let last = bounds[1].text.flatMap({ IPAddress($0) }),
        first <= last
      {
        ranges.append(first...last)
      } else {
        return nil
      }
    }
    return ranges
  }

  private static func ports(_ values: [JSONValue]) -> [ClosedRange<UInt16>]? {
    var ranges: [ClosedRange<UInt16>] = []
    for value in values {
      let bounds = (value["range"]?.list ?? [value, value]).map { $0.number.flatMap { UInt16(exactly: $0) } }
      guard bounds.count == 2, let first = bounds[0], let last = bounds[1], first <= last else { return nil }
      ranges.append(first...last)
    }
    return ranges
  }

  private static func numbers(_ values: [JSONValue]) -> Set<UInt8>? {
    var numbers: Set<UInt8> = []
    for value in values {
      guard let name: String = value.text ?? value.number.map({ String($0) }) else { return nil }
      numbers.formUnion(FirewallPacket.Transport.numbers(named: name))
    }
    return numbers
  }
}
