// Stateful services in the local API: what GET /v1/services answers, and what POST /v1/pause and /v1/resume take.

package import Control

/// One member's part in a service.
package struct APIServiceMember: Codable, Equatable, Sendable {
  package var name: String
  /// leader, follower, standby (of a service that keeps no copies), fenced (it runs as a leader and no client reaches it), stopped, none (no copy yet), witness, or unknown while
  /// its agent is not heard.
  package var role: String
  /// It is among the copies that count: each write that was acknowledged is in enough of them. Null for a service that keeps none.
  @OrNull package var counts: Bool?
  /// It could lead; null where that is not known.
  @OrNull package var fit: Bool?
  /// Of a follower: it receives from the leader; null where that is not known.
  @OrNull package var streaming: Bool?
  /// How far its copy is, as its `check` says: bytes of the log for PostgreSQL.
  @OrNull package var position: UInt64?
  /// By how many bytes of the log it is behind the leader; PostgreSQL only.
  @OrNull package var behindBytes: UInt64?
  /// Why it does not lead, or could not; empty for the leader.
  package var reason: String
  /// Of PostgreSQL; absent while the server does not respond.
  package var database: DatabaseDetails?
  /// A move to this replica would be quick, and would keep the logical slots. False with manual failover across sites.
  package var promptSuccessor: Bool?
  /// A restart or a copy runs.
  package var commandRuns: Bool?
  /// Counts the `restart` and `reinit` commands that have ended there since its agent started.
  package var commandsDone: Int?
  /// The error of the last one.
  package var commandError: String?

  package init(
    name: String, role: String, counts: Bool? = nil, fit: Bool? = nil, streaming: Bool? = nil, position: UInt64? = nil,
    behindBytes: UInt64? = nil, reason: String = ""
  ) {
    self.name = name
    self.role = role
    self.counts = counts
    self.fit = fit
    self.streaming = streaming
    self.position = position
    self.behindBytes = behindBytes
    self.reason = reason
  }

  enum CodingKeys: String, CodingKey {
    case name, role, counts, fit, streaming, position, reason, database
    case promptSuccessor = "prompt_successor"
    case commandRuns = "command_runs"
    case commandsDone = "commands_done"
    case commandError = "command_error"
    case behindBytes = "behind_bytes"
  }
}

/// GET /v1/services: an array of these.
package struct APIService: Codable, Equatable, Sendable {
  package var name: String
  /// The node that serves clients now; null while none does.
  @OrNull package var leader: String?
  /// Counts leaderships, as far as this node knows.
  @OrNull package var term: UInt64?
  @OrNull package var leaseMilliseconds: Double?
  /// leading, promoting, no leader, or paused: led, and nothing is started, stopped or promoted.
  package var state: String
  /// postgresql, unit or run.
  package var kind: String
  /// The VIP that follows the leader.
  @OrNull package var vip: String?
  /// Since when it has this leader, or none; null where that is not known.
  @OrNull package var since: APITime?
  /// Nothing is started, stopped or promoted until `afloat resume`, with or without a leader.
  package var paused: Bool
  /// How many copies besides the leader's have each write before it is acknowledged; null where that is not known, and for services
  /// that keep no copies.
  @OrNull package var acknowledgements: Int?
  package var members: [APIServiceMember]
  package var placement: APIPlacement?
  /// The leader has handed over as planned, a moment ago. Only the agent's own parts see this.
  package var wasHandedOver: Bool = false

  package init(
    name: String, leader: String?, term: UInt64?, leaseMilliseconds: Double?, state: String, kind: String = "run",
    vip: String? = nil, since: APITime? = nil, paused: Bool = false, acknowledgements: Int? = nil,
    members: [APIServiceMember] = []
  ) {
    self.name = name
    self.leader = leader
    self.term = term
    self.leaseMilliseconds = leaseMilliseconds
    self.state = state
    self.kind = kind
    self.vip = vip
    self.since = since
    self.paused = paused
    self.acknowledgements = acknowledgements
    self.members = members
  }

  enum CodingKeys: String, CodingKey {
    case name, leader, term, state, kind, vip, since, paused, acknowledgements, members, placement
    case leaseMilliseconds = "lease_ms"
  }
}

/// GET /v1/leader/NAME, of a service or a VIP: 200 where this node leads or holds it, else 503.
package struct APILeader: Codable, Equatable, Sendable {
  package var name: String
  package var leader: String

  package init(name: String, leader: String) {
    self.name = name
    self.leader = leader
  }
}

/// POST /v1/pause and POST /v1/resume.
package struct APIPauseRequest: Codable, Equatable, Sendable, OperatorOrder {
  package var service: String
  /// With resume, on the first start of a service where several nodes hold data: the node whose data counts.
  package var from: String?
  /// Later too, where no copy that is there is sure to have every acknowledged write.
  package var acceptLoss: Bool?
  package var by: String?

  package init(service: String, from: String? = nil, acceptLoss: Bool? = nil, by: String? = nil) {
    self.service = service
    self.from = from
    self.acceptLoss = acceptLoss
    self.by = by
  }

  enum CodingKeys: String, CodingKey {
    case service, from, by
    case acceptLoss = "accept_loss"
  }
}

/// POST /v1/service. The answer is the member as it was before; GET /v1/services shows the progress.
package struct APIServiceCommand: Codable, Equatable, Sendable, OperatorOrder {
  package enum Kind: String, Codable, CaseIterable, Sendable { case restart, reinit }

  package var service: String
  package var command: Kind
  package var node: String
  package var by: String?

  package init(service: String, command: Kind, node: String, by: String? = nil) {
    self.service = service
    self.command = command
    self.node = node
    self.by = by
  }
}

package struct APIPauseAnswer: Codable, Equatable, Sendable {
  package var service: String
  package var paused: Bool
  /// False if it was so already.
  package var changed: Bool
  /// Members that have not confirmed yet; they follow when they can be reached.
  package var pending: [String]
  /// Nodes where it is in force and the disk has not taken it, with the reason; absent where there are none.
  package var unwritten: [String]?
  /// With `accept_loss`: the writes that are given up, as far as the members know.
  package var lost: String?
  /// The pause has begun while no node leads.
  package var leaderless: Bool?

  package init(service: String, paused: Bool, changed: Bool, pending: [String] = [], unwritten: [String]? = nil) {
    self.service = service
    self.paused = paused
    self.changed = changed
    self.pending = pending
    self.unwritten = unwritten
  }
}

extension Endpoints {
  package static let services = APIEndpoint<NoBody, [APIService]>(get: "/v1/services")
  package static let leader = APIEndpoint<NoBody, APILeader>(get: "/v1/leader/NAME", .open)
  package static let pause = APIEndpoint<APIPauseRequest, APIPauseAnswer>(post: "/v1/pause")
  package static let resume = APIEndpoint<APIPauseRequest, APIPauseAnswer>(post: "/v1/resume")
  package static let commandMember = APIEndpoint<APIServiceCommand, APIServiceMember>(post: "/v1/service")
}
