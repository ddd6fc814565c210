// The rules of nftables, out of `nft -j list ruleset` (libnftables-json(5)), with their wording out of `nft -a list ruleset`.
// Rules of iptables-nft are among them. nft does not print the options of their extensions, and iptables-save misprints native
// rules, so each rule comes from the tool that can read it.

internal import APIModel
internal import FoundationEssentials
internal import Primitives

package enum NFTables {
  /// The facts that only the text has: nft 1.0 prints no devices in JSON, and garbage for a table's flags.
  private struct Wording {
    /// By table and handle. Handles are unique within a table.
    var rules: [String: String] = [:]
    var dormantTables: Set<String> = []
    /// By the chain's key.
    var devices: [String: [String]] = [:]

    init(_ text: String) {
      var (place, chain): (String, String) = ("", "")
      for line in text.split(separator: "\n") {
        let parts: [Substring] = line.split { $0 == " " || $0 == "\t" }
        switch parts.first {
        case "table" where parts.count >= 3: place = "\(parts[1]) \(parts[2])"
        case "chain" where parts.count >= 2: chain = "\(place) \(parts[1])"
        case "flags" where line.split(whereSeparator: { " \t,".contains($0) }).contains("dormant"):
          dormantTables.insert(place)
        case "type" where parts.count > 4 && parts[2] == "hook" && parts[4].hasPrefix("device"):
          let names: [Substring] = line.split { " \t,={}\"".contains($0) }
          devices[chain] = names.dropFirst(5).prefix { $0 != "priority" }.map { String($0) }
        default:
          // `RULE # handle N`
          guard parts.count > 3, parts[parts.count - 2] == "handle", parts[parts.count - 3] == "#" else { continue }
          rules["\(place) \(parts[parts.count - 1])"] = parts.dropLast(3).joined(separator: " ")
        }
      }
    }
  }

  /// - Parameter wording: what `nft -a list ruleset` prints.
  package static func read(json: [UInt8], wording: String) throws -> [FirewallChain] {
    try read(json: json, wording: wording, saved: [:])
  }

  /// - Parameter saved: the chains that iptables-nft-save prints, by their keys in nftables.
  static func read(json: [UInt8], wording text: String, saved: [String: IPTables.Listing]) throws -> [FirewallChain] {
    let items: [JSONValue] = try JSONDecoder().decode(JSONValue.self, from: Data(json))["nftables"]?.list ?? []
    let wording: Wording = Wording(text)
    var tables: [String: NFTable] = [:]
    var rules: [String: [JSONValue]] = [:]
    for item in items {
      guard let value = item["set"] ?? item["map"] ?? item["rule"], let place = Self.place(value) else { continue }
      tables[place, default: NFTable(place: place)].note(value)
      if let name = value["chain"]?.text { rules["\(place) \(name)", default: []].append(value) }
    }
    return items.compactMap { (item: JSONValue) -> FirewallChain? in
      guard let value = item["chain"], let place = Self.place(value), var chain = Self.chain(value, wording) else {
        return nil
      }
      let (table, own): (NFTable, [JSONValue]) = (tables[place] ?? NFTable(place: place), rules[chain.key] ?? [])
      let listing: IPTables.Listing? = saved[chain.key].flatMap { $0.lines.count == own.count ? $0 : nil }
      if let listing, !table.hasNativeRules { chain.name = listing.chain.name }
      for (index, rule) in own.enumerated() {
        let expressions: [JSONValue] = rule["expr"]?.list ?? []
        if let listing, expressions.contains(where: { $0["xt"] != nil }) {
          chain.rules += listing.lines[index].rules
        } else {
          let handle: Int64 = rule["handle"]?.number ?? 0
          let words: String? = table.hasNativeRules ? nil : listing?.lines[index].text
          chain.rules += table.rules(
            expressions, text: words ?? wording.rules["\(place) \(handle)"] ?? "rule \(handle)")
        }
      }
      return chain
    }
  }

  /// `inet filter`.
  private static func place(_ value: JSONValue) -> String? {
    guard let family = value["family"]?.text, let table = value["table"]?.text else { return nil }
    return "\(family) \(table)"
  }

  private static func chain(_ value: JSONValue, _ wording: Wording) -> FirewallChain? {
    guard let family = value["family"]?.text, let place = place(value), let name = value["name"]?.text else {
      return nil
    }
    let families: Set<IPAddress.Family>
    switch family {
    case "ip": families = [.v4]
    case "ip6": families = [.v6]
    case "inet", "netdev": families = [.v4, .v6]
    default: return nil
    }
    let (hook, stage): (FirewallPacket.Hook?, FirewallChain.Position.Stage) =
      switch value["hook"]?.text {
      case "ingress": (.input, .ingress)
      case "prerouting": (.input, .early)
      case "input": (.input, .late)
      case "output": (.output, .early)
      case "postrouting": (.output, .late)
      case "egress": (.output, .egress)
      default: (nil, .late)
      }
    var chain: FirewallChain = FirewallChain(
      key: "\(place) \(name)", name: "chain \(name) of table \(place)",
      hook: wording.dormantTables.contains(place) ? nil : hook, families: families,
      dropsTheRest: value["policy"]?.text == "drop")
    chain.isNAT = value["type"]?.text == "nat"
    chain.position =
      chain.isNAT ? .ofNAT(stage) : FirewallChain.Position(stage: stage, priority: value["prio"]?.number ?? 0)
    if stage == .ingress || stage == .egress { chain.devices = wording.devices[chain.key] ?? [""] }
    return chain
  }
}
