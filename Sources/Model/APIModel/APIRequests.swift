// What POST /v1/… takes and answers. An answer that is not 2xx carries `APIError`; its status says what kind it is:
// 400 the request makes no sense, 404 no such node, VIP, pool or server, 409 refused (with the override, if there is
// one), 503 it could not be done or recorded now.

package import Control

/// An order that is recorded with its author.
package protocol OperatorOrder {
  /// As the request says it, until the agent has looked at the connection.
  var by: String? { get set }
}

/// A node that is being emptied, or is empty. In `drains` of GET /v1/status, and the array of GET /v1/drains.
package struct APIDrain: Codable, Equatable, Sendable {
  package enum Phase: String, Codable, Sendable {
    case draining
    /// Observed: no VIP, no connection on its servers or listeners.
    case drained
    /// The deadline passed before it was empty; the node stays out of work until `undrain`.
    case deadlinePassed = "deadline_passed"
  }

  package var node: String
  package var phase: Phase
  /// The node (and user, where known) that asked.
  package var by: String
  package var reason: String
  package var since: APITime
  @OrNull package var deadline: APITime?
  package var untilReboot: Bool
  /// Absent unless the drain ends when the checks pass after a reboot.
  package var untilHealthy: Bool?
  /// What still keeps it from being empty; empty when drained.
  package var blocking: [APIBlocker]
  /// Connections that were reset because the deadline had passed; absent where there were none.
  package var ended: Int?
  /// Names the units that the drain had to kill; absent where there were none.
  package var error: String?

  package init(
    node: String, phase: Phase, by: String, reason: String, since: APITime, deadline: APITime? = nil,
    untilReboot: Bool = false, untilHealthy: Bool? = nil, blocking: [APIBlocker] = [], ended: Int? = nil,
    error: String? = nil
  ) {
    self.ended = ended
    self.error = error
    self.untilHealthy = untilHealthy
    self.node = node
    self.phase = phase
    self.by = by
    self.reason = reason
    self.since = since
    self.deadline = deadline
    self.untilReboot = untilReboot
    self.blocking = blocking
  }

  enum CodingKeys: String, CodingKey {
    case node, phase, by, reason, since, deadline, blocking, ended, error
    case untilReboot = "until_reboot"
    case untilHealthy = "until_healthy"
  }
}

/// One thing that a drain waits for.
package struct APIBlocker: Codable, Equatable, Sendable {
  package enum Kind: String, Codable, Sendable { case vip, server, listener, service, node }

  package var kind: Kind
  /// The VIP; `POOL/SERVER`; the listener.
  package var name: String
  /// The node where it was seen.
  package var node: String
  /// Open connections and requests in flight, where that is what blocks.
  package var connections: Int
  /// In words: `3 connections`, `no successor is eligible`.
  package var detail: String

  package init(kind: Kind, name: String, node: String, connections: Int, detail: String) {
    self.kind = kind
    self.name = name
    self.node = node
    self.connections = connections
    self.detail = detail
  }
}

/// POST /v1/drain.
package struct APIDrainRequest: Codable, Equatable, Sendable, OperatorOrder {
  package enum OnDeadline: String, Codable, Sendable { case fail, force }

  /// Nil: the node that is asked.
  package var node: String?
  package var reason: String?
  /// Nil: `balancer.drain_timeout`; 0: no deadline.
  package var deadlineMilliseconds: Int64?
  package var onDeadline: OnDeadline?
  /// Only say whether it would be accepted and what would happen.
  package var check: Bool?
  package var untilReboot: Bool?
  /// As `untilReboot`, and then the checks have to pass.
  package var untilHealthy: Bool?
  /// The node is about to leave the cluster. If a server vanishes first, this drain does not keep its record.
  package var leaving: Bool?
  /// Override a refusal.
  package var force: Bool?
  /// The user at the terminal, for the record. The agent puts the user of the connection first.
  package var by: String?

  package init(
    node: String? = nil, reason: String? = nil, deadlineMilliseconds: Int64? = nil, onDeadline: OnDeadline? = nil,
    check: Bool? = nil, untilReboot: Bool? = nil, force: Bool? = nil, by: String? = nil
  ) {
    self.node = node
    self.reason = reason
    self.deadlineMilliseconds = deadlineMilliseconds
    self.onDeadline = onDeadline
    self.check = check
    self.untilReboot = untilReboot
    self.force = force
    self.by = by
  }

  enum CodingKeys: String, CodingKey {
    case node, reason, check, leaving, force, by
    case deadlineMilliseconds = "deadline_ms"
    case onDeadline = "on_deadline"
    case untilReboot = "until_reboot"
    case untilHealthy = "until_healthy"
  }
}

/// 200 for a check, 202 when recorded. A refusal is 409 with `APIError`, an intent that could not be recorded 503.
package struct APIDrainAnswer: Codable, Equatable, Sendable {
  /// The node that is emptied.
  package var node: String
  /// False for a check.
  package var recorded: Bool
  /// What happens, or would happen, in words, one step a line.
  package var steps: [String]
  @OrNull package var drain: APIDrain?

  package init(node: String, recorded: Bool, steps: [String], drain: APIDrain? = nil) {
    self.node = node
    self.recorded = recorded
    self.steps = steps
    self.drain = drain
  }
}

/// POST /v1/undrain.
package struct APIUndrainRequest: Codable, Equatable, Sendable, OperatorOrder {
  /// Nil: the node that is asked.
  package var node: String?
  /// The node gets the VIPs back that prefer it.
  package var rebalance: Bool?
  package var by: String?

  package init(node: String? = nil, rebalance: Bool? = nil, by: String? = nil) {
    self.node = node
    self.rebalance = rebalance
    self.by = by
  }
}

package struct APIUndrainAnswer: Codable, Equatable, Sendable {
  package var node: String
  /// False if it was not draining or drained.
  package var changed: Bool
  /// Its servers that do not work, and why: `app/n1 is down (connection refused)`.
  package var down: [String]
  /// Nodes whose disk has not taken the order, and why.
  package var unwritten: [String]
  /// Author and reason, if a server has ended a drain that was asked for on the core: `root@n1 (a new disk)`.
  package var lifted: String?
  /// With `rebalance`: the VIPs that went to the node, and the reason for each one that did not.
  package var moved: [String]?
  package var unmoved: [String]?
  /// The same reasons in one line.
  package var error: String?

  package init(node: String, changed: Bool, down: [String] = [], unwritten: [String] = [], lifted: String? = nil) {
    self.node = node
    self.changed = changed
    self.down = down
    self.unwritten = unwritten
    self.lifted = lifted
  }
}

/// POST /v1/move. Answered when the VIP or service has moved, or with 409 and why not.
package struct APIMoveRequest: Codable, Equatable, Sendable {
  /// Or a service, which is meant where both have the name. Or a pool with `balance: one`, also as `pool/NAME`.
  package var vip: String
  package var to: String
  /// Overrides the risks of the preflight that allow it.
  package var force: Bool?

  package init(vip: String, to: String, force: Bool? = nil) {
    self.force = force
    self.vip = vip
    self.to = to
  }
}

package struct APIMoveAnswer: Codable, Equatable, Sendable {
  package var vip: String
  @OrNull package var from: String?
  package var to: String
  /// Measured: from the removal of the address on one node to its presence on the other; null if not measured.
  @OrNull package var gapMilliseconds: Double?
  /// Where it was a service that moved; the gap is then the time without a leader that answers.
  package var service: String?
  /// Where it was the writer of a pool that moved; `from` and `to` are then servers.
  package var pool: String?
  /// The connections that the old holder has reset; absent where there are none.
  package var reset: Int?
  /// Absent where there are none.
  package var warnings: [String]?

  package init(vip: String, from: String?, to: String, gapMilliseconds: Double?) {
    self.vip = vip
    self.from = from
    self.to = to
    self.gapMilliseconds = gapMilliseconds
  }

  enum CodingKeys: String, CodingKey {
    case vip, from, to, service, pool, warnings, reset
    case gapMilliseconds = "gap_ms"
  }
}

/// POST /v1/server: a state, or a weight.
package struct APIServerRequest: Codable, Equatable, Sendable, OperatorOrder {
  package var pool: String
  package var server: String
  package var state: ServerAdministration?
  /// 0 to 1,000; -1: what the configuration says.
  package var weight: Int?
  package var by: String?
  /// Overrides a refusal of the preflight.
  package var force: Bool?

  package init(
    pool: String, server: String, state: ServerAdministration? = nil, weight: Int? = nil, by: String? = nil
  ) {
    self.pool = pool
    self.server = server
    self.state = state
    self.weight = weight
    self.by = by
  }
}

package struct APIServerAnswer: Codable, Equatable, Sendable {
  package var pool: String
  package var server: String
  package var state: ServerAdministration?
  package var weight: Int?
  /// Members that have not confirmed yet; they follow when they can be reached.
  package var pending: [String]
  /// Nodes where it is in force and the disk has not taken it, with the reason; absent where there are none.
  package var unwritten: [String]?
  /// A warning about the pool's clients; absent where the order costs them nothing.
  package var warning: String?

  package init(_ request: APIServerRequest, pending: [String] = []) {
    pool = request.pool
    server = request.server
    state = request.state
    weight = request.weight
    self.pending = pending
  }
}

/// POST /v1/switch: sends a route to another pool, on every node. To the pool that the configuration names it goes back.
package struct APISwitchRequest: Codable, Equatable, Sendable, OperatorOrder {
  /// The route's name; LISTENER/default is a listener's own pool.
  package var route: String
  /// Needed unless it goes `back`.
  package var pool: String?
  /// In place of `pool`: only a part of the clients goes to another pool.
  package var to: APIShare?
  /// To the pool of the configuration, whichever that is; a switch of a route that is not there is forgotten.
  package var back: Bool?
  package var by: String?
  /// Overrides a refusal of the preflight.
  package var force: Bool?

  package init(route: String, pool: String?, back: Bool? = nil, by: String? = nil) {
    self.route = route
    self.pool = pool
    self.back = back
    self.by = by
  }
}

package struct APISwitchAnswer: Codable, Equatable, Sendable {
  package var route: String
  /// Empty if there is no such route (any more).
  package var pool: String
  /// Whether that is what the configuration says.
  package var configured: Bool
  /// Members that have not confirmed yet; they follow when they can be reached.
  package var pending: [String]
  /// Nodes where it is in force and the disk has not taken it, with the reason; absent where there are none.
  package var unwritten: [String]?
  /// Absent unless the route divides its clients between pools.
  package var shares: [APIShare]?
  /// Why the pool takes no new clients, if it does not.
  package var warning: String?

  package init(route: String, pool: String, configured: Bool, pending: [String] = []) {
    self.route = route
    self.pool = pool
    self.configured = configured
    self.pending = pending
  }
}

extension Endpoints {
  package static let drains = APIEndpoint<NoBody, [APIDrain]>(get: "/v1/drains")
  package static let drain = APIEndpoint<APIDrainRequest, APIDrainAnswer>(post: "/v1/drain")
  package static let undrain = APIEndpoint<APIUndrainRequest, APIUndrainAnswer>(post: "/v1/undrain")
  package static let move = APIEndpoint<APIMoveRequest, APIMoveAnswer>(post: "/v1/move")
  package static let server = APIEndpoint<APIServerRequest, APIServerAnswer>(post: "/v1/server")
  package static let switchRoute = APIEndpoint<APISwitchRequest, APISwitchAnswer>(post: "/v1/switch")
}

extension APIDrainRequest {
  package static let longestDeadlineMilliseconds: Int64 = 366 * 24 * 3_600_000
}
