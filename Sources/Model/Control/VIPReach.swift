// The key `reach`: how traffic finds the holder of a VIP where ARP moves nothing.

package enum VIPReach: Codable, Hashable, Sendable {
  case publicIP
  case privateIP
  case routeTables([String])
  /// A cloud's load balancer probes this port, which is open on the holder alone.
  case probe(UInt16)
  /// The operator's program, called with `where` or `take`.
  case program(String)

  /// The word in the configuration file and in the API.
  package var kind: String {
    switch self {
    case .publicIP: "public_ip"
    case .privateIP: "private_ip"
    case .routeTables: "route_tables"
    case .probe: "probe"
    case .program: "program"
    }
  }

  package var needsProvider: Bool {
    switch self {
    case .publicIP, .privateIP, .routeTables: true
    case .probe, .program: false
    }
  }

  package var probePort: UInt16? { if case .probe(let port) = self { port } else { nil } }
}

extension VIPReach: CustomStringConvertible {
  package var description: String {
    switch self {
    case .publicIP, .privateIP: kind
    case .routeTables(let tables): "{\(kind): [\(tables.joined(separator: ", "))]}"
    case .probe(let port): "{\(kind): \(port)}"
    case .program(let path): "{\(kind): \(path)}"
    }
  }
}

extension VIPConfiguration {
  /// The agent decides whether this node is eligible.
  package var isConditional: Bool { !requires.isEmpty || announcement != .arp || steering != nil }

  /// The cloud rewrites the VIP's address to one of the machine's own.
  package func isTranslated(by cloud: CloudConfiguration?) -> Bool { reach == .publicIP && cloud?.provider != .hetzner }
}
