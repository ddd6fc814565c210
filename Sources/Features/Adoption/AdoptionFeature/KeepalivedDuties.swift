// The work of a keepalived that Afloat does not take over. This is a search for keywords, which only leads to warnings.

package import Control
package import Primitives

package enum KeepalivedDuties {
  /// Further losses are not named.
  private static let maximumCount = 16
  private static let ending: Set<Substring> = [
    "virtual_server", "virtual_rules", "static_ipaddress", "static_routes", "static_rules",
  ]
  /// In a route, the word after these is not the destination.
  private static let routeOptions: Set<Substring> = ["via", "gw", "or", "src", "from", "dev", "oif", "table"]

  package static func file(in arguments: [String]) -> String {
    for (word, next) in zip(arguments, arguments.dropFirst() + [""]) {
      if word.hasPrefix("--use-file=") { return String(word.drop { $0 != "=" }.dropFirst()) }
      if word == "--use-file" { return next }
      guard word.hasPrefix("-") else { continue }
      // Options without a value may come first in the same word.
      let rest = word.dropFirst().drop { "PCBlDXVIRndm".contains($0) }
      if rest.first == "f" { return rest.count > 1 ? String(rest.dropFirst()) : next }
    }
    return "/etc/keepalived/keepalived.conf"
  }

  package static func losses(in configuration: String, besides adopted: Set<IPAddress>, routes: [VIPRoute]) -> [String]
  {
    var found: Set<String> = []
    var unmatched: [VIPRoute] = routes
    var (isInAddresses, isInRoutes) = (false, false)
    for whole in configuration.split(whereSeparator: \.isNewline) {
      let line = whole.prefix { $0 != "#" && $0 != "!" }
      var words = line.split { $0.isWhitespace || $0 == "{" || $0 == "}" }[...]
      guard let first = words.first ?? (line.contains("}") ? "" : nil) else { continue }
      if ending.contains(first) {
        found.insert(
          "keepalived's \(first) would be lost when keepalived stops (configure a replacement outside keepalived first)"
        )
      }
      if first == "notify_stop" {
        found.insert("stopping keepalived runs its notify_stop script (check that it does not stop a service)")
      }
      if first == "notify" {
        found.insert("stopping keepalived runs its notify script with STOP (check that it does not stop a service)")
      }
      if first.hasPrefix("virtual_ipaddress") {
        isInAddresses = true
        words.removeFirst()
      }
      if isInAddresses, let word = words.first, let address = IPAddress(word.prefix { $0 != "/" }),
        !adopted.contains(address)
      {
        found.insert(
          "keepalived's address \(address) is not part of any VIP (add it under `vips:`, or it is lost when keepalived stops)"
        )
      }
      if first == "virtual_routes" {
        isInRoutes = true
        words.removeFirst()
      }
      if isInRoutes, !words.isEmpty, !removeMatch(of: Array(words), from: &unmatched) {
        found.insert(
          "some of keepalived's virtual_routes are in no VIP's `routes` (add them, or they are lost when keepalived stops)"
        )
      }
      if line.contains("}") { (isInAddresses, isInRoutes) = (false, false) }
    }
    return Array(found.sorted().prefix(maximumCount))
  }

  /// A configured route covers one line, with the same destination and table.
  private static func removeMatch(of words: [Substring], from routes: inout [VIPRoute]) -> Bool {
    guard let network: AddressPrefix = destination(of: words) else { return false }
    let mainTable: UInt32 = 254
    let name: Substring = words.drop(while: { $0 != "table" }).dropFirst().first ?? "main"
    let number: UInt32? = name == "main" ? mainTable : UInt32(name)
    for (index, route) in routes.enumerated() where route.destination == network {
      let table: UInt32 = route.table ?? mainTable
      // The number of a named table is unknown here, so any table but the main one matches.
      guard table == number || (number == nil && table != mainTable) else { continue }
      routes.remove(at: index)
      return true
    }
    return false
  }

  private static func destination(of words: [Substring]) -> AddressPrefix? {
    var previous: Substring = ""
    for word in words where word != "inet" && word != "inet6" {
      defer { previous = word }
      if routeOptions.contains(previous) { continue }
      if word == "default" || word == "default6" {
        let hasV6Address: Bool = words.contains { IPAddress($0)?.family == .v6 }
        let isV6: Bool = word == "default6" || words.contains("inet6") || hasV6Address
        let network: String = isV6 ? "::/0" : "0.0.0.0/0"
        return AddressPrefix(network)
      }
      if let network: AddressPrefix = AddressPrefix(word) { return network }
      if let host: IPAddress = IPAddress(word) { return AddressPrefix(address: host, length: host.bitCount) }
    }
    return nil
  }
}
