// A health check of a pool's servers, or of a member's own program.

package import Primitives

package struct HealthCheckConfiguration: Codable, Equatable, Sendable {
  package enum Kind: Codable, Equatable, Sendable {
    /// Server counts as up without a look.
    case none
    /// `send` is written first when it is not empty; with `expect` not empty the answer must contain it.
    case tcp(send: [UInt8], expect: [UInt8])
    /// One datagram. The response must contain `expect`; with nil, no response is needed, and only an ICMP error fails.
    case udp(send: [UInt8], expect: [UInt8]?)
    /// A query over UDP. The name must exist; with nil, the server only has to work.
    case dns(name: String?)
    case http(path: String, method: String, host: String?, expect: Expectation)
    /// `grpc.health.v1`; an empty name asks about the whole server.
    case grpc(service: String)
    /// A program, by its absolute path, that ends with status 0 while the server works.
    case script(path: String)
    /// A greeting that needs no password.
    case database(Database, user: String?)
    indirect case login(DatabaseLogin)
  }
  package enum Database: String, Codable, CaseIterable, Sendable { case mysql, postgresql, redis }
  /// Of an answer to an HTTP check.
  package struct Expectation: Codable, Equatable, Sendable {
    package var status: [ClosedRange<Int>]
    package var bodyContains: String?
    /// A regular expression, found anywhere in the body.
    package var bodyPattern: String?

    package init(status: [ClosedRange<Int>] = [200...399], bodyContains: String? = nil, bodyPattern: String? = nil) {
      self.status = status
      self.bodyContains = bodyContains
      self.bodyPattern = bodyPattern
    }
  }
  package struct Step: Codable, Equatable, Sendable {
    package var send: [UInt8] = []
    package var expect: [UInt8] = []
    package init() {}
  }
  package var kind: Kind
  /// The steps of a tcp check behind its first. Each begins when the one before has got its answer.
  package var laterSteps: [Step] = []
  /// Nil: the server's own.
  package var port: UInt16?
  /// Nil: the check speaks TLS if the server does, on the server's own port.
  package var usesTLS: Bool?
  /// False: the check accepts any certificate.
  package var verifies: Bool = true
  /// Of an HTTP check.
  package var headers: [FieldText] = []
  package var every = TimeSpan.seconds(2)
  package var timeout = TimeSpan.seconds(1)
  package var rise = 2
  package var fall = 3
  /// While a server's state is changing.
  package var fast = TimeSpan.milliseconds(500)
  /// While it is down.
  package var down = TimeSpan.seconds(5)

  package init(kind: Kind) { self.kind = kind }
}

extension HealthCheckConfiguration.Kind {
  /// Of a check over UDP. Without `expect`, it needs no response.
  package var datagram: (send: [UInt8], expect: [UInt8]?)? {
    switch self {
    case .udp(let send, let expect): return (send, expect)
    case .dns(let name):
      // Each check has a new socket, so one ID does for all. The question asks for type A in class IN, with recursion.
      var query: [UInt8] = [0xaf, 0x10, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]
      for label in (name ?? "localhost").utf8.split(separator: UInt8(ascii: ".")) {
        query += [UInt8(clamping: label.count)] + label
      }
      return (query + [0, 0, 1, 0, 1], [])
    default: return nil
    }
  }
}
