// `api:` as a model: the group of the Unix socket, and the terms of the API on the network.

package import Control
package import Primitives

extension Configuration {
  package struct API: Equatable, Sendable {
    package enum Address: Hashable, Sendable, CustomStringConvertible {
      case fixed(Endpoint)
      /// Each node's own addresses in `cluster.members`.
      case member(port: UInt16)

      package var description: String {
        switch self {
        case .fixed(let endpoint): "\(endpoint)"
        case .member(let port): "member:\(port)"
        }
      }

      func endpoints(own: [IPAddress]) -> [Endpoint] {
        switch self {
        case .fixed(let endpoint): [endpoint]
        case .member(let port): own.map { Endpoint(address: $0, port: port) }
        }
      }
    }

    package enum Guard: Sendable { case open, token }

    /// Has the socket where the file names no group, if this machine has such a group.
    package static let usualGroup = "afloat-admin"
    /// The API's name among the users of certificates. No listener can have it.
    package static let listenerName = "(api)"

    /// Members of it may use the socket, besides root.
    package var group: String?
    package var listen: [Address] = []
    /// One file, or two while tokens are exchanged. Both this and `tls` are empty without `listen`.
    package var token: [KeyFile] = []
    /// These tokens allow no change.
    package var readToken: [KeyFile] = []
    /// With `tls: auto` it has no paths.
    package var tls: ListenerTLS?
    /// With `tls: auto`: the key of the authority that signs each node's certificate.
    package var authority: KeyFile?
    package var view = Guard.token
    package var metrics = Guard.open

    /// The API in the shape in which the rooms Certificates and TLS know a listener; nil without TLS.
    package var listener: ListenerConfiguration? {
      var listener = ListenerConfiguration(name: Self.listenerName, mode: .http, bind: [], pool: "")
      listener.tls = tls
      return tls == nil ? nil : listener
    }
  }

  package var listenersAndAPI: [ListenerConfiguration] { listeners + [api.listener].compactMap { $0 } }

  package func apiEndpoints(of node: NodeName) -> [Endpoint] {
    let own = cluster?.members.first { $0.name == node }?.addresses ?? []
    return api.listen.flatMap { $0.endpoints(own: own) }
  }
}
