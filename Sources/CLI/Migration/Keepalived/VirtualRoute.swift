// A line of `virtual_routes` becomes an entry of a VIP's `routes`. A line with any other option is left out whole, because the
// rest alone could lead packets elsewhere.

internal import Primitives

struct VirtualRoute {
  /// Afloat's limit for a VIP.
  static let maximumCount: Int = 64
  private static let keys: [String: String] = [
    "to": "to", "via": "via", "gw": "via", "dev": "interface", "oif": "interface", "src": "source", "metric": "metric",
    "priority": "metric", "preference": "metric", "table": "table", "scope": "scope",
  ]

  let line: Directive
  let gateway: IPAddress?
  let interface: String?
  let entry: YAML

  init?(_ line: Directive) {
    guard let options: [String: String] = Self.options(of: line.take()), let route = Self(line, options) else {
      line.noteBlock(
        .incomplete,
        "This route is left out: Afloat imports a network with `via`, `dev`, `src`, `metric` and a numbered `table`. "
          + "Add and remove it in the VIP's `on_change` script, which `afloat adopt keepalived` does not run.")
      return nil
    }
    self = route
  }

  private init?(_ line: Directive, _ options: [String: String]) {
    let gateway: IPAddress? = options["via"].flatMap { IPAddress($0) }
    let interface: String? = options["interface"]
    let source: IPAddress? = options["source"].flatMap { IPAddress($0) }
    let table: String? = options["table"].flatMap { $0 == "main" ? nil : $0 }
    var destination: String = options["to"] ?? ""
    if destination.isOne(of: "default default6") {
      let namesIPv6: Bool = destination == "default6" || line.words.contains("inet6")
      destination = namesIPv6 || (gateway ?? source)?.family == .v6 ? "::/0" : "0.0.0.0/0"
    }
    guard let network: AddressPrefix = destination.addressPrefix, network.isNetwork, gateway != nil || interface != nil,
      [options["via"], options["source"]].compactMap(\.self).allSatisfy({
        IPAddress($0).map { $0.isHost && $0.family == network.address.family } ?? false
      }), interface.map({ $0.isMade(of: "._-") && $0.count <= 15 }) ?? true,
      UInt32(options["metric"] ?? "0") != nil, UInt32(table ?? "1") ?? 0 > 0
    else { return nil }
    (self.line, self.gateway, self.interface) = (line, gateway, interface)
    entry = .map(
      Mapping([
        "to": .text(network.description), "via": gateway.map { .text($0.description) },
        "interface": interface.map(YAML.text), "source": source.map { .text($0.description) },
        "metric": options["metric"].flatMap { Int($0) }.map(YAML.number),
        "table": table.flatMap { Int($0) }.map(YAML.number),
      ]))
  }

  /// By Afloat's keys. Nil for an unknown or repeated option.
  private static func options(of line: Directive) -> [String: String]? {
    var words: ArraySlice<String> = line.words.filter { !$0.isOne(of: "inet inet6 unicast no_track") }[...]
    var options: [String: String] = [:]
    while let word: String = words.popFirst() {
      // The destination needs no keyword.
      guard let value: String = keys[word] == nil ? word : words.popFirst(),
        options.updateValue(value, forKey: keys[word] ?? "to") == nil
      else { return nil }
    }
    return options
  }
}
