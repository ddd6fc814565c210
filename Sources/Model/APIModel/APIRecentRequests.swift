// The failed requests and the busiest clients of all members. As in APIModels.swift, fields may be added but never renamed or removed.

package import Control
internal import Primitives

/// A member whose requests are not in the response.
package struct APIMissingMember: Codable, Equatable, Sendable {
  package var node: String
  package var reason: String

  package init(node: String, reason: String) { (self.node, self.reason) = (node, reason) }
}

/// See `RecordedRequest`.
package struct APIRecordedRequest: Codable, Equatable, Sendable {
  package var id: String
  package var time: APITime
  package var node: String
  package var kind: RecordedRequest.Kind
  package var client: String
  package var mode: ProxyMode
  package var listener: String
  package var route: String?
  package var pool: String?
  package var servers: [RecordedRequest.Attempt]
  package var method: String?
  package var path: String?
  package var status: Int?
  package var cause: String
  package var end: String
  package var advice: String?
  package var times: RecordedRequest.Times

  private enum CodingKeys: String, CodingKey {
    case id, time, node, kind, client, mode, listener, route, pool, servers, method, path, status, cause, end, advice
    case times = "times_ms"
  }

  package init(_ request: RecordedRequest, node: String) {
    (id, time, self.node) = (request.id, APITime(unixNanoseconds: request.unixNanoseconds), node)
    (kind, client, mode) = (request.kind, request.client.description, request.mode)
    (listener, route, pool, servers) = (request.listener, request.route, request.pool, request.servers)
    (method, path, status) = (request.method, request.path, request.status)
    (cause, end, advice, times) = (request.cause, request.end, request.advice, request.times)
  }
}

/// GET /v1/errors?limit=N&id=ID
package struct APIErrors: Codable, Equatable, Sendable {
  /// Newest first.
  package var errors: [APIRecordedRequest]
  package var missing: [APIMissingMember]

  package init(errors: [APIRecordedRequest], missing: [APIMissingMember]) {
    (self.errors, self.missing) = (errors, missing)
  }
}

package struct APIClient: Codable, Equatable, Sendable {
  /// An address, or an IPv6 network of 64 bits.
  package var client: String
  /// In the last 10 to 20 seconds.
  package var requests: Int
  package var requestsPerSecond: Double
  /// The members that it has reached.
  package var nodes: [String]

  private enum CodingKeys: String, CodingKey { case client, requests, requestsPerSecond = "requests_per_second", nodes }

  package init(_ count: ClientCount, nodes: [String]) {
    (client, requests, requestsPerSecond, self.nodes) = (count.name, count.requests, count.requestsPerSecond, nodes)
  }
}

/// GET /v1/clients?limit=N
package struct APIClients: Codable, Equatable, Sendable {
  /// Busiest first.
  package var clients: [APIClient]
  package var missing: [APIMissingMember]

  package init(clients: [APIClient], missing: [APIMissingMember]) { (self.clients, self.missing) = (clients, missing) }
}

extension Endpoints {
  package static let errors: APIEndpoint<NoBody, APIErrors> = APIEndpoint(get: "/v1/errors")
  package static let clients: APIEndpoint<NoBody, APIClients> = APIEndpoint(get: "/v1/clients")
}
