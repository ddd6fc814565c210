// `afloat drill`: the plan for all VIPs and services, and the drill of one.

extension Endpoints {
  package static let drillPlans = APIEndpoint<NoBody, [APIDrillPlan]>(get: "/v1/drills", .local)
  package static let drill = APIEndpoint<APIDrillRequest, APIDrill>(post: "/v1/drill", .local)
}

package struct APIDrillPlan: Codable, Equatable, Sendable {
  /// A VIP or a service.
  package var name: String
  /// The VIP that follows the service.
  package var vip: String?
  /// The programs and units that each move runs.
  package var hooks: [String]
  /// The harm of its moves. With one, it is drilled only if the operator names it.
  package var cost: String?

  package init(name: String, vip: String?, hooks: [String], cost: String?) {
    (self.name, self.vip, self.hooks, self.cost) = (name, vip, hooks, cost)
  }
}

package struct APIDrillRequest: Codable, Equatable, Sendable {
  package static let usualWatchMilliseconds: Int64 = 5_000
  package static let watchMilliseconds: ClosedRange<Int64> = 1_000...60_000

  package var name: String
  package var watchMilliseconds: Int64?

  package init(name: String, watchMilliseconds: Int64?) {
    (self.name, self.watchMilliseconds) = (name, watchMilliseconds)
  }

  enum CodingKeys: String, CodingKey {
    case name
    case watchMilliseconds = "watch_ms"
  }
}

package struct APIDrill: Codable, Equatable, Sendable {
  package struct Member: Codable, Equatable, Sendable {
    package enum Result: String, Codable, Sendable { case served, failed, skipped }

    package var node: String
    package var result: Result
    package var detail: String

    package init(_ node: String, _ result: Result, _ detail: String) {
      (self.node, self.result, self.detail) = (node, result, detail)
    }
  }

  package var name: String
  /// The original holder comes last.
  package var members: [Member]
  /// The reason why the drill proves no failover. Absent if it has passed.
  package var error: String?

  package init(name: String, members: [Member] = [], error: String?) {
    (self.name, self.members, self.error) = (name, members, error)
  }
}
