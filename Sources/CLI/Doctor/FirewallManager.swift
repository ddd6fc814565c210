// The program that writes this host's rules, and its one command that opens all missing ports. Each part of the command is first
// tried on a copy of the rules, so a command that would open nothing is not printed.

package import FirewallRules

package struct FirewallManager {
  enum Kind { case firewalld, ufw }
  /// Runs a program, and returns its output. Nil if it is missing or fails.
  package typealias Ask = (_ program: String, _ arguments: [String]) -> String?

  let kind: Kind
  let firewall: Firewall
  let ask: Ask

  package init?(_ firewall: Firewall, ask: @escaping Ask) {
    if firewall.chains.keys.contains(where: { $0.hasPrefix("inet firewalld ") || $0.hasSuffix(" INPUT_ZONES") }) {
      kind = .firewalld
    } else if firewall.chains.keys.contains(where: { $0.hasSuffix(" ufw-user-input") }) {
      kind = .ufw
    } else {
      return nil
    }
    self.firewall = firewall
    self.ask = ask
  }

  /// The chain that gets the manager's rules for a packet. With ufw, `zone` is empty.
  struct Place {
    var zone: String
    var chain: String
  }

  /// firewalld picks a zone by source or by interface, so only the packet's way through the chains tells which.
  func place(of packet: FirewallPacket) -> Place? {
    for key in firewall.trail(of: packet) {
      let name: Substring = key.split(separator: " ").last ?? ""
      if kind == .ufw {
        if name == "ufw-user-input" || name == "ufw6-user-input" { return Place(zone: "", chain: key) }
      } else if let prefix = ["filter_IN_", "IN_"].first(where: { name.hasPrefix($0) }),
        !name.hasPrefix(prefix + "policy_")
      {
        return Place(zone: String(name.dropFirst(prefix.count)), chain: key + "_allow")
      }
    }
    return nil
  }

  package func addingCommand(to findings: [Finding]) -> [Finding] {
    var byZone: [String: [FirewallPacket]] = [:]
    let outcomes: [(opens: Bool, obstacle: String?)] = findings.map {
      (finding: Finding) -> (opens: Bool, obstacle: String?) in
      var outcome: (opens: Bool, obstacle: String?) = (false, nil)
      // Both managers admit neighbour discovery by themselves, so only a foreign rule drops it.
      for packet in finding.closed.filter({ $0.hook == .input && $0.transport != .icmpv6 }).flatMap(\.samples) {
        guard firewall.rule(against: packet) != nil else { continue }
        let target: Place? = place(of: packet)
        let opened: Firewall = target.map { firewall.accepting(in: $0.chain) } ?? firewall
        if let obstacle: String = opened.rule(against: packet) {
          outcome.obstacle = outcome.obstacle ?? obstacle
        } else if let target {
          outcome.opens = true
          byZone[target.zone, default: []].append(packet)
        }
      }
      return outcome
    }
    let command: String = byZone.keys.sorted().flatMap { (zone: String) -> [String] in
      let openings: [FirewallOpening] = FirewallOpening.covering(byZone[zone] ?? [])
      if kind == .ufw { return ufwCommands(openings) }
      // A reload would drop the rules that are not permanent.
      let options: [String] = Self.firewalldOptions(openings, zone: zone)
      return options.map { "firewall-cmd \($0)" } + options.map { "firewall-cmd --permanent \($0)" }
    }
    .joined(separator: " && ")
    return zip(findings, outcomes).map { finding, outcome in
      var changed: Finding = finding
      if let rule = outcome.obstacle {
        changed.remedy? += "; change \(rule), which overrides the ports that \(kind) opens"
      }
      if outcome.opens { changed.remedy? += "; to admit all sources with \(kind), run: \(command)" }
      return changed
    }
  }

  /// firewall-cmd refuses ports and protocols in one call.
  static func firewalldOptions(_ openings: [FirewallOpening], zone: String) -> [String] {
    let ports: [String] = openings.compactMap { $0.portText(separator: "-") }.map { "--add-port=\($0)" }
    let protocols: [String] = openings.filter { $0.ports == nil }.map { "--add-protocol=\($0.transport)" }
    return [ports, protocols].filter { !$0.isEmpty }.map { (["--zone=\(zone)"] + $0).joined(separator: " ") }
  }

  /// ufw skips a rule that differs from an existing one only in its action, log or comment, so that one is deleted first.
  private func ufwCommands(_ openings: [FirewallOpening]) -> [String] {
    let added: String = ask("ufw", ["show", "added"]) ?? ""
    let existing: [[String]] = added.split(separator: "\n").map { (line: Substring) -> [String] in
      let words: [String] = line.split(separator: " ").map { String($0) }
      return Array(words.dropFirst().prefix { $0 != "comment" })
    }
    return openings.flatMap { (opening: FirewallOpening) -> [String] in
      let traffic: String = opening.portText(separator: ":") ?? "to 224.0.0.0/4 proto \(opening.transport)"
      let same: [[String]] = existing.filter { (rule: [String]) -> Bool in
        let rest: [String] = rule.dropFirst().filter { $0 != "log" && $0 != "log-all" }
        return rest.joined(separator: " ") == traffic
      }
      let deletions: [String] = same.map { "ufw delete \($0.joined(separator: " "))" }
      return deletions + ["ufw prepend allow \(traffic)"]
    }
  }
}
