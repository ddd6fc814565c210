// A range of ports, or a whole protocol, as firewalld and ufw open it.

internal import FirewallRules

struct FirewallOpening: Equatable {
  /// `tcp`, `udp`, `igmp` or `ipv6-icmp`.
  var transport: String
  var ports: ClosedRange<UInt16>?

  /// Shorter runs of ports are listed singly.
  private static let shortestRange: Int = 3

  static func covering(_ packets: [FirewallPacket]) -> [FirewallOpening] {
    let groups: [String: [FirewallPacket]] = Dictionary(grouping: packets, by: \.transport.name)
    return groups.keys.sorted().flatMap { (name: String) -> [FirewallOpening] in
      var runs: [ClosedRange<UInt16>] = []
      for port in Set((groups[name] ?? []).compactMap(\.transport.port)).sorted() {
        if let last = runs.last, last.upperBound == port - 1 {
          runs[runs.count - 1] = last.lowerBound...port
        } else {
          runs.append(port...port)
        }
      }
      if runs.isEmpty { return [FirewallOpening(transport: name)] }
      return runs.flatMap { (run: ClosedRange<UInt16>) -> [FirewallOpening] in
        if run.count >= shortestRange { return [FirewallOpening(transport: name, ports: run)] }
        return run.map { (port: UInt16) in FirewallOpening(transport: name, ports: port...port) }
      }
    }
  }

  func admits(_ packet: FirewallPacket) -> Bool {
    transport == packet.transport.name && (ports.map { $0.contains(packet.transport.port ?? 0) } ?? true)
  }

  /// `80/tcp`, or `8100-8199/tcp`. Nil for a whole protocol.
  func portText(separator: String) -> String? { numbers(separator).map { "\($0)/\(transport)" } }

  /// `TCP port 80`, or `IGMP`.
  var words: String { transport.uppercased() + (numbers(" to ").map { " port \($0)" } ?? "") }

  private func numbers(_ separator: String) -> String? {
    ports.map { $0.count == 1 ? "\($0.lowerBound)" : "\($0.lowerBound)\(separator)\($0.upperBound)" }
  }
}

extension FirewallOpening {
  /// As firewalld lists it: `80/tcp`, `8100-8199/tcp` or `igmp`.
  init?(_ text: Substring) {
    let parts: [Substring] = text.split(separator: "/")
    guard let name: Substring = parts.last else { return nil }
    self.init(transport: String(name))
    guard parts.count > 1 else { return }
    let bounds: [UInt16] = parts[0].split(separator: "-").compactMap { UInt16($0) }
    guard let first: UInt16 = bounds.min(), let last: UInt16 = bounds.max() else { return nil }
    ports = first...last
  }
}
