// The parts of a configuration that concern the servers of a zone, and the order to join one.

package import Primitives

package enum ZoneTerms {
  /// The core listens for servers here, unless `cluster.zone_port` names another port.
  package static let usualPort: UInt16 = 7077
  /// Stands for the members of the file wherever labels are named. No server has it.
  package static let coreLabel = "core"
  /// The file in a server's state folder that holds its key.
  package static let keyFile = "server.key"
}

/// `servers: {members: {label: app}, port: 8080}`. The agent fills the pool from its register.
package struct LabelledServers: Codable, Equatable, Sendable {
  package var label: String
  package var port: UInt16
  package var tls: ServerTLS?
  /// With `core: yes`: the members, which are in the pool too.
  package var members: [ServerConfiguration]?

  package func isMember(_ name: NodeName) -> Bool { members?.contains { $0.member == name } ?? false }

  package init(label: String, port: UInt16, tls: ServerTLS?) {
    self.label = label
    self.port = port
    self.tls = tls
  }
}

/// A label's entry in `cluster.max_draining`.
package enum DrainShare: Equatable, Sendable, CustomStringConvertible {
  case count(Int)
  case percent(Int)

  /// A share is rounded down, but always allows one server.
  package func limit(of total: Int) -> Int {
    switch self {
    case .count(let count): count
    case .percent(let percent): max(1, total * percent / 100)
    }
  }

  package var description: String {
    switch self {
    case .count(let count): "\(count)"
    case .percent(let percent): "\(percent)%"
    }
  }
}
