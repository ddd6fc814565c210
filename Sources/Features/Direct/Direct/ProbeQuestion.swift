// The questions that a voter asks a server on the link, and their choice from a pool's listeners and its check.

internal import Control
package import Primitives

package enum ProbeQuestion: Hashable, Sendable {
  case neighbour
  /// With a size, the request has two fragments, and the server's MTU decides about those of the response.
  case echo(IPAddress, size: Int? = nil)
  case syn(Endpoint)
  /// The pool's UDP check, whose response must come from this endpoint.
  case datagram(Endpoint)
  /// A UDP check that expects no response. A "port unreachable" fails it, whichever datagram has caused that.
  case openPort(Endpoint)

  package var address: IPAddress? {
    if case .echo(let address, _) = self { address } else { endpoint?.address }
  }

  var endpoint: Endpoint? {
    switch self {
    case .neighbour, .echo: nil
    case .syn(let endpoint), .datagram(let endpoint), .openPort(let endpoint): endpoint
    }
  }
}

struct ProbePlan: Sendable {
  struct Item: Sendable {
    /// Silence counts only beside a response to this question.
    var control: ProbeQuestion = .neighbour
    var payload: [UInt8] = []
    /// After a response, the question is repeated once in so many rounds.
    var period: Int = 1
    /// The same once it has failed, since a program may limit each client's rate.
    var failingPeriod: Int = 1
    /// The voter sends nothing, and only watches for errors.
    var isPassive: Bool = false
  }

  /// A longer check might need fragments, so a SYN or an echo takes its place.
  private static let maximumPayloadByteCount: Int = 1_200

  var items: [ProbeQuestion: Item] = [:]

  /// Each VIP gets one question for each protocol. `binds` are those of one table.
  mutating func add(
    _ binds: [DirectListener.Bind], for server: ServerStatus, isVoter: Bool, check: HealthCheckConfiguration
  ) {
    let (own, port): (IPAddress, UInt16) = (server.endpoint.address, check.port ?? server.endpoint.port)
    if case .udp(_, nil) = check.kind { items[.openPort(Endpoint(address: own, port: port))] = Item(isPassive: true) }
    for (vip, binds) in Dictionary(grouping: binds, by: \.endpoint.address) {
      let checked: Endpoint = Endpoint(address: vip, port: port)
      var drawsResponse: Bool = false
      if let (send, expect) = check.kind.datagram, send.count <= Self.maximumPayloadByteCount,
        binds.contains(DirectListener.Bind(checked, isUDP: true))
      {
        if expect == nil {
          let period: Int = Self.rounds(in: check.every + check.timeout)
          items[.openPort(checked)] = Item(payload: send, period: period, isPassive: isVoter)
        } else if !isVoter {
          let period: Int = Self.rounds(in: check.every)
          items[.datagram(checked)] = Item(
            payload: send, period: period, failingPeriod: min(period, Self.rounds(in: check.down)))
          drawsResponse = true
        }
      }
      // A voter would balance a probe of the VIP like a client's packet.
      if isVoter { continue }
      let streams: [Endpoint] = binds.filter { !$0.isUDP }.map(\.endpoint)
      if let stream: Endpoint = streams.contains(checked) ? checked : streams.first {
        // A UDP check shows that the server admits this voter at that port, but says nothing about TCP.
        let isAdmitted: Bool = drawsResponse && stream == checked
        items[.syn(stream)] = Item(control: isAdmitted ? .neighbour : .syn(Endpoint(address: own, port: stream.port)))
      } else if !drawsResponse {
        items[.echo(vip)] = Item(control: .echo(own))
      }
    }
  }

  private static func rounds(in span: TimeSpan) -> Int { max(1, Int(span.nanoseconds / 1_000_000_000)) }
}
