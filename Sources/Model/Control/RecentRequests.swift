// The agent's questions about failed requests and busy clients, and the balancer's responses. Members exchange them too.

package import Primitives

package enum RecentQuery: Codable, Sendable {
  /// With `id`, only the requests that have it.
  case errors(limit: Int, id: String?)
  case clients(limit: Int)

  /// The response of one member should fit into one frame of the channel.
  package static let largestLimit: Int = 100
}

/// The list that was not asked for is empty.
package struct RecentRequests: Codable, Sendable {
  package var errors: [RecordedRequest]
  package var clients: [ClientCount]

  package init(errors: [RecordedRequest] = [], clients: [ClientCount] = []) {
    (self.errors, self.clients) = (errors, clients)
  }
}

/// A failed or slow request, or a failed TCP connection. Texts that a client has chosen are printable ASCII.
package struct RecordedRequest: Codable, Equatable, Sendable {
  package enum Kind: String, Codable, Sendable { case failed, slow }

  package struct Attempt: Codable, Equatable, Sendable {
    package var server: String
    package var error: String?

    package init(server: String, error: String?) { (self.server, self.error) = (server, error) }
  }

  /// Milliseconds, as in the access log. A phase that never began is nil.
  package struct Times: Codable, Equatable, Sendable {
    package var queue: Double?
    package var connect: Double?
    package var firstByte: Double?
    package var total: Double = 0

    private enum CodingKeys: String, CodingKey { case queue, connect, firstByte = "first_byte", total }

    package init() {}
  }

  package var id: String
  /// The request's end.
  package var unixNanoseconds: Int64 = 0
  package var kind: Kind = .failed
  package var client: IPAddress
  package var mode: ProxyMode = .http
  package var listener: String
  package var route: String?
  package var pool: String?
  package var servers: [Attempt] = []
  package var method: String?
  package var path: String?
  package var status: Int?
  /// The cause's label in the metrics, and its words in the access log.
  package var cause: String = ""
  package var end: String = ""
  /// Only in the response to a query with an ID.
  package var advice: String?
  package var times: Times = Times()

  package init(id: String, client: IPAddress, listener: String) {
    (self.id, self.client, self.listener) = (id, client, listener)
  }

  /// Requests with the same value compete for room in a list.
  package var share: [String?] { [listener, route, pool, kind.rawValue] }
}

extension Array {
  /// At most `limit` elements, newest first. The shares take turns, so a flood in one of them hides no other.
  package func newest<Share: Hashable>(_ limit: Int, share: (Element) -> Share, time: (Element) -> Int64) -> [Element] {
    let times: [Int64] = map(time)
    var counts: [Share: Int] = [:]
    var turns: [(turn: Int, rank: Int)] = []
    let order: [Int] = indices.sorted { times[$0] > times[$1] }
    for (rank, place) in order.enumerated() {
      let key: Share = share(self[place])
      turns.append((counts[key, default: 0], rank))
      counts[key, default: 0] += 1
    }
    return turns.sorted { $0 < $1 }.prefix(limit).map(\.rank).sorted().map { self[order[$0]] }
  }
}

/// The recent requests and TCP connections of one IPv4 address, or of one IPv6 network of 64 bits.
package struct ClientCount: Codable, Equatable, Sendable {
  package var address: IPAddress
  /// Further addresses of its IPv6 network have sent some of the requests.
  package var isNetwork: Bool
  package var requests: Int
  package var requestsPerSecond: Double

  package init(address: IPAddress, isNetwork: Bool, requests: Int, requestsPerSecond: Double) {
    (self.address, self.isNetwork, self.requests) = (address, isNetwork, requests)
    self.requestsPerSecond = requestsPerSecond
  }

  /// The same for all addresses of one client.
  package var key: IPAddress { address.family == .v4 ? address : IPAddress(v6High: address.high, low: 0) }

  /// An address or a network, as `afloat block` takes it.
  package var name: String { isNetwork ? "\(key)/64" : address.description }

  /// Adds up the counts of several workers or members.
  package static func busiest(_ limit: Int, of counts: [ClientCount]) -> [ClientCount] {
    let sums: [IPAddress: ClientCount] = Dictionary(counts.map { ($0.key, $0) }) { one, other in
      ClientCount(
        address: one.address, isNetwork: one.isNetwork || other.isNetwork || one.address != other.address,
        requests: one.requests &+ other.requests, requestsPerSecond: one.requestsPerSecond + other.requestsPerSecond)
    }
    return Array(sums.values.sorted { ($1.requestsPerSecond, $0.key) < ($0.requestsPerSecond, $1.key) }.prefix(limit))
  }
}
