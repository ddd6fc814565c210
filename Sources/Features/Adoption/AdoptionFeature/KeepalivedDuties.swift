// The work of a keepalived that Afloat does not take over. This is a search for keywords, which only leads to warnings.

package import Primitives

package enum KeepalivedDuties {
  /// Further losses are not named.
  private static let maximumCount = 16
  private static let ending: Set<Substring> = [
    "virtual_server", "virtual_rules", "static_ipaddress", "static_routes", "static_rules",
  ]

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

  package static func losses(in configuration: String, besides adopted: Set<IPAddress>, routes: Set<AddressPrefix>)
    -> [String]
  {
    var found: Set<String> = []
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
      if isInRoutes, !words.isEmpty, !words.contains(where: { isDestination($0, in: routes) }) {
        found.insert(
          "some of keepalived's virtual_routes are in no VIP's `routes` (add them, or they are lost when keepalived stops)"
        )
      }
      if line.contains("}") { (isInAddresses, isInRoutes) = (false, false) }
    }
    return Array(found.sorted().prefix(maximumCount))
  }

  private static func isDestination(_ word: Substring, in routes: Set<AddressPrefix>) -> Bool {
    if word.hasPrefix("default") { return routes.contains { $0.length == 0 } }
    if let prefix: AddressPrefix = AddressPrefix(word) { return routes.contains(prefix) }
    return routes.contains { $0.address == IPAddress(word.prefix { $0 != "/" }) }
  }
}
