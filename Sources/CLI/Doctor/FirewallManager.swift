// The program that writes this host's rules, and its one command that opens all missing ports.

internal import Control

enum FirewallManager {
  case firewalld, ufw

  init?(_ chains: [FirewallChain]) {
    if chains.contains(where: { $0.key.hasPrefix("inet firewalld ") || $0.key.hasSuffix(" INPUT_ZONES") }) {
      self = .firewalld
    } else if chains.contains(where: { $0.key.hasSuffix(" ufw-user-input") }) {
      self = .ufw
    } else {
      return nil
    }
  }

  func addingCommand(to findings: [Finding]) -> [Finding] {
    let closed: [FirewallPacket] = findings.flatMap(\.closed).filter { $0.hook == .input }
    guard case let command = commands(opening: closed).joined(separator: " && "), !command.isEmpty else {
      return findings
    }
    return findings.map { finding in
      var changed: Finding = finding
      if finding.closed.contains(where: { $0.hook == .input }) {
        changed.remedy = finding.remedy.map { "\($0); to admit all sources with \(self), run: \(command)" }
      }
      return changed
    }
  }

  private func commands(opening closed: [FirewallPacket]) -> [String] {
    func ports(_ packets: [FirewallPacket]) -> [String] {
      Set(
        packets.compactMap { one in
          one.transport.port.map { TransportPort($0, isUDP: one.transport == .udp(port: $0)).description }
        }
      ).sorted()
    }
    guard self == .firewalld else { return ports(closed).map { "ufw prepend allow \($0)" } }
    return Dictionary(grouping: closed, by: \.interface).sorted { $0.key < $1.key }.flatMap { interface, packets in
      let options: String = (Self.zoneOption(of: interface) + ports(packets).map { "--add-port=\($0)" }).joined(
        separator: " ")
      // A reload would drop the rules that are not permanent.
      return ["firewall-cmd \(options)", "firewall-cmd --permanent \(options)"]
    }
  }

  /// An interface without a zone of its own is in the default zone.
  private static func zoneOption(of interface: String) -> [String] {
    guard let tool: String = FirewallLook.tool("firewall-cmd"),
      let output: [UInt8] = try? FirewallLook.run(tool, ["--get-zone-of-interface=\(interface)"])
    else { return [] }
    return ["--zone=" + String(decoding: output.prefix { $0 > 32 }, as: UTF8.self)]
  }
}
