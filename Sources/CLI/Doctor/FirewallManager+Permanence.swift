// firewalld keeps runtime rules apart from permanent ones. A flow that only the former admit ends at the next reload or boot.

internal import FirewallRules

extension FirewallManager {
  /// Further services of one zone are not looked up, and count as opening nothing.
  private static let maximumServiceCount: Int = 32

  /// The output of `firewall-cmd --list-all` or `--info-service`.
  private struct Listing {
    var fields: [String: [Substring]] = [:]
    /// Rich rules that accept.
    var richRules: Set<Substring> = []

    init(_ text: String) {
      for line in text.split(separator: "\n") {
        let words: [Substring] = line.split { $0 == " " || $0 == "\t" }
        guard let key: Substring = words.first else { continue }
        if key == "rule", words.contains("accept") { richRules.insert(line) }
        fields[String(key)] = Array(words.dropFirst())
      }
    }

    subscript(name: String) -> Set<Substring> { Set(fields[name + ":"] ?? []) }
    var openings: [FirewallOpening] { self["ports"].union(self["protocols"]).compactMap { FirewallOpening($0) } }
  }

  func judgePermanence(of needed: [FirewallPacket]) -> [Finding] {
    guard kind == .firewalld else { return [] }
    let passing: [FirewallPacket] = needed.filter { $0.hook == .input }.flatMap(\.samples).filter {
      firewall.rule(against: $0) == nil
    }
    let byZone: [String?: [FirewallPacket]] = Dictionary(grouping: passing) { place(of: $0)?.zone }
    return byZone.keys.compactMap { $0 }.sorted().compactMap { judgePermanence(of: byZone[$0] ?? [], in: $0) }
  }

  private func judgePermanence(of packets: [FirewallPacket], in zone: String) -> Finding? {
    let options: [String] = ["--zone=\(zone)", "--list-all"]
    guard let runtime: Listing = ask("firewall-cmd", options).map(Listing.init),
      let permanent: Listing = ask("firewall-cmd", ["--permanent"] + options).map(Listing.init)
    else {
      return Finding(
        .firewall, .note, "the permanent rules of firewalld's zone \(zone) could not be read",
        "check them on the host: firewall-cmd --permanent --zone=\(zone) --list-all")
    }
    let fleeting: [FirewallOpening] =
      runtime.openings + openings(of: runtime["services"].subtracting(permanent["services"]))
    var lost: [FirewallPacket] = packets.filter { packet in
      fleeting.contains { $0.admits(packet) } && !permanent.openings.contains { $0.admits(packet) }
    }
    // Each service costs a call of firewall-cmd, so the permanent ones are looked up only now.
    let lasting: [FirewallOpening] = lost.isEmpty ? [] : openings(of: permanent["services"])
    lost.removeAll { packet in lasting.contains { $0.admits(packet) } }
    if case let missing = FirewallOpening.covering(lost), !missing.isEmpty {
      let commands: [String] = Self.firewalldOptions(missing, zone: zone).map { "firewall-cmd --permanent \($0)" }
      return Finding(
        .firewall, .warning,
        "firewalld's zone \(zone) admits \(Spoken.list(missing.map(\.words))) only until the next reload or boot",
        "to make that permanent, run: " + commands.joined(separator: " && "))
    }
    if runtime["sources"].isSubset(of: permanent["sources"]), runtime.richRules.isSubset(of: permanent.richRules) {
      return nil
    }
    return Finding(
      .firewall, .note, "firewalld's zone \(zone) has sources or rich rules that end at the next reload or boot",
      "if the cluster or its clients need them, add them with --permanent too")
  }

  private func openings(of services: Set<Substring>) -> [FirewallOpening] {
    services.sorted().prefix(Self.maximumServiceCount).flatMap {
      ask("firewall-cmd", ["--info-service=\($0)"]).map { Listing($0).openings } ?? []
    }
  }
}
