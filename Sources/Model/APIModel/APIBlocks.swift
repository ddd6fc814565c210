// Blocked clients in the API. As in APIModels.swift, fields may be added but never renamed or removed.

package struct APIBlock: Codable, Equatable, Sendable {
  /// An address, or a network with its prefix length.
  package var network: String
  package var since: APITime
  package var until: APITime
  package var by: String

  package init(network: String, since: APITime, until: APITime, by: String) {
    (self.network, self.since, self.until, self.by) = (network, since, until, by)
  }
}

/// GET /v1/blocks.
package struct APIBlockList: Codable, Equatable, Sendable {
  /// The newest come first. The parameter `limit` leaves the older ones out.
  package var blocks: [APIBlock]
  package var total: Int

  package init(blocks: [APIBlock], total: Int) { (self.blocks, self.total) = (blocks, total) }
}

/// POST /v1/block.
package struct APIBlockRequest: Codable, Equatable, Sendable, OperatorOrder {
  package static let usualSeconds: Int64 = 3_600

  package var network: String
  package var seconds: Int64?
  package var by: String?

  package init(network: String, seconds: Int64?, by: String?) {
    (self.network, self.seconds, self.by) = (network, seconds, by)
  }
}

/// POST /v1/unblock.
package struct APIUnblockRequest: Codable, Equatable, Sendable, OperatorOrder {
  package var network: String
  package var by: String?

  package init(network: String, by: String?) { (self.network, self.by) = (network, by) }
}

package struct APIBlockAnswer: Codable, Equatable, Sendable {
  package var network: String
  /// Nil after an unblock.
  @OrNull package var until: APITime? = nil
  /// False if an unblock has found no such block.
  package var changed: Bool = true
  /// Members that are down. They get the change when they return.
  package var pending: [String] = []
  /// One message for each running member on which the change is not in effect.
  package var failed: [String] = []
  package var warnings: [String] = []

  package init(network: String) { self.network = network }
}

extension Endpoints {
  package static let blocks: APIEndpoint<NoBody, APIBlockList> = APIEndpoint(get: "/v1/blocks")
  package static let block: APIEndpoint<APIBlockRequest, APIBlockAnswer> = APIEndpoint(post: "/v1/block")
  package static let unblock: APIEndpoint<APIUnblockRequest, APIBlockAnswer> = APIEndpoint(post: "/v1/unblock")
}
