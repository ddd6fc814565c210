// The result of one poll of a routing daemon.

package import Primitives

package struct Session: Codable, Hashable, Sendable {
  package let name: String
  package var state: String
  package var families: Set<IPAddress.Family> = []
  package var hasBFD = false
  /// Zero is unlimited.
  package var holdSeconds: Int?
  /// Both ends have agreed that the router keeps this node's routes after a failure.
  package var restartsGracefully = false
  /// The daemon shows a route as exported while it still holds the update back.
  package var delaysUpdates = false
  package var lastError: String?
  /// An address, an interface, or both around a `%`. Other members are not told.
  package var neighbour: String?
  /// The router is in a graceful restart, so it may still forward by the routes that it had. Other members are not told.
  package var isRouterRestarting = false

  private enum CodingKeys: String, CodingKey {
    case name, state, families, hasBFD, holdSeconds, restartsGracefully, delaysUpdates, lastError
  }

  package init(name: String, state: String) { (self.name, self.state) = (name.shown, state.shown) }

  package var isEstablished: Bool { state == "Established" }
  package func carries(_ family: IPAddress.Family) -> Bool { isEstablished && families.contains(family) }
}

package struct DaemonState: Equatable, Sendable {
  /// All sessions of a member travel in one message.
  package static let maximumSessions = 32

  package var sessions: [Session]
  /// The sessions that get a route of this host's own to the address.
  package var exports: [IPAddress: Set<String>] = [:]
  /// An exported prefix that covers a VIP's address and a foreign one.
  package var leak: AddressPrefix?
  /// Changes with each start of the daemon, and with its configuration as far as the daemon shows that.
  package var revision = ""
  /// FRR then keeps its sessions and routes, but learns of no change.
  package var lacksZebra = false

  /// An empty `wanted` selects all sessions.
  package init(_ all: [Session], wanted: [String]) throws(DaemonError) {
    let named = wanted.map { name in all.first { $0.name == name } ?? Session(name: name, state: "not configured") }
    sessions = wanted.isEmpty ? all : named
    guard sessions.count <= Self.maximumSessions else {
      throw DaemonError("it has more than \(Self.maximumSessions) sessions; list the routers' in bgp.sessions")
    }
  }
}

package struct DaemonError: Error, Equatable, Sendable {
  package let message: String
  /// No daemon listens, so its sessions have ended too.
  package let isAbsent: Bool

  package init(_ message: String, isAbsent: Bool = false) { (self.message, self.isAbsent) = (message, isAbsent) }
}

extension StringProtocol {
  /// A daemon may repeat a router's text, which must not garble a log.
  var shown: String { String(decoding: utf8.prefix(100).map { (32..<127).contains($0) ? $0 : 63 }, as: UTF8.self) }
}
