// A client whose handshakes fail on some member. Every member evaluates its firewall for it, because an allow-list that all of them
// share is no fault of the holder.

package import Primitives

package struct FailingClient: Codable, Hashable, Sendable {
  /// A member reports and evaluates no further clients.
  package static let maximumCount: Int = 32

  package let source: IPAddress
  package let port: VIPPort

  package init(_ source: IPAddress, at port: VIPPort) { (self.source, self.port) = (source, port) }
}
