// A socket at which a feature speaks another program's protocol. The core opens it, and limits its connections.

package import Kernel
package import Primitives
package import Settings

package protocol SidePortProviding: Sendable {
  /// Is asked at the start, and after each reload.
  func sidePorts(of configuration: Configuration, _ agent: any RunningAgent) -> [SidePort]
}

package struct SidePort: Sendable {
  package enum Place: Hashable, Sendable {
    case network(Endpoint)
    /// On loopback, and only for the balancer, whose routes decide about access.
    case behindBalancer(Endpoint)
    case unix(LocalListener)
  }

  package enum Speech: Sendable {
    /// Gets each GET, HEAD and OPTIONS.
    case http(@Sendable (PlainRequest) async -> PlainResponse)
    /// `user` is the client's, on a Unix socket.
    case dialogue(@Sendable (_ user: String?) -> any Dialogue)
  }

  /// The key that asks for it, for messages.
  package let setting: String
  package let place: Place
  /// A reload that changes this text closes the open connections.
  package let terms: String
  package let speech: Speech

  package init(_ setting: String, at place: Place, terms: String = "", _ speech: Speech) {
    (self.setting, self.place, self.terms, self.speech) = (setting, place, terms, speech)
  }
}

package struct PlainRequest: Sendable {
  package let target: String
  /// The values of a header.
  package let header: @Sendable (_ name: String) -> [String]

  package init(target: String, header: @escaping @Sendable (String) -> [String]) {
    (self.target, self.header) = (target, header)
  }
}

package struct PlainResponse: Sendable {
  package let status: Int
  package let contentType: String
  package let body: String

  package init(_ status: Int, _ body: String, contentType: String = "text/plain; charset=utf-8") {
    (self.status, self.contentType, self.body) = (status, contentType, body)
  }
}

/// The server's side of one connection.
package protocol Dialogue: Sendable {
  /// The connection is closed if the client takes longer to send its next command, or to read a response.
  var timeout: TimeSpan { get }
  var isOver: Bool { get }
  /// The commands that a client has sent are carried out even if it does not wait for their responses.
  var outlastsClient: Bool { get }
  /// Nil: the client has sent everything. Is only called after `respond` has returned nil.
  mutating func receive(_ bytes: [UInt8]?)
  /// The response to the next command. Nil if more input is needed.
  mutating func respond() async -> String?
}
