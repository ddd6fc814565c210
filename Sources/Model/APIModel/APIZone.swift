// The local API about the servers of a zone: lists, invitations, labels, joining and leaving.

/// The servers of a zone in a few numbers, as one core member sees them. Each server counts under one state.
package struct APIZoneSummary: Codable, Equatable, Sendable {
  package static let maximumNamedCount = 5

  package var alive = 0
  package var starting = 0
  package var draining = 0
  package var drained = 0
  package var silent = 0
  /// Unlike `silent`, it includes servers with a drain.
  package var unreachable: Int?
  package var gone: Int?
  /// Servers that have no key from the cluster's first key yet.
  package var oldKey = 0
  /// Servers by label.
  package var labels: [String: Int] = [:]
  /// The first silent servers by name.
  package var someSilent: [APIZoneServer] = []

  package init() {}

  package var total: Int { alive + starting + draining + drained + silent }

  enum CodingKeys: String, CodingKey {
    case alive, starting, draining, drained, silent, unreachable, gone, labels
    case oldKey = "old_key"
    case someSilent = "some_silent"
  }
}

package struct APIZoneServer: Codable, Equatable, Sendable {
  /// `starting`: this member has not heard it yet, and still waits. A server with a drain shows that, also while it is silent.
  package enum State: String, Codable, CaseIterable, Sendable { case alive, starting, draining, drained, silent }

  package var name: String
  /// Null after another server has taken the address over.
  @OrNull package var address: String? = nil
  package var labels: [String]
  package var state: State
  /// Whether its reports arrive.
  package var heard = false
  /// Null if it was not heard since this agent's start.
  @OrNull package var lastHeardMilliseconds: Double? = nil
  package var joined: APITime
  package var version = ""
  package var oldKey = false
  /// Its state in each pool that has it.
  package var pools: [String: APIServer.State] = [:]
  /// The pools in which it is down, also during a drain.
  package var down: [String]?
  /// It has been both unreachable and down, so it gets no clients until its agent returns.
  package var lost: Bool?
  /// It has been undrained, unreachable and down for so long that no limit counts it.
  package var gone: Bool?

  package init(name: String, labels: [String], state: State, joined: APITime) {
    self.name = name
    self.labels = labels
    self.state = state
    self.joined = joined
  }

  enum CodingKeys: String, CodingKey {
    case name, address, labels, state, heard, joined, version, pools, down, lost, gone
    case lastHeardMilliseconds = "last_heard_ms"
    case oldKey = "old_key"
  }
}

/// A server that `cluster.forget_after` has removed, and whose key `cluster.rejoin_within` keeps valid.
package struct APIKeptKey: Codable, Equatable, Sendable {
  package var name: String
  /// The key works only from this address.
  package var address: String
  package var labels: [String]
  /// The server would return drained.
  package var drained: Bool
  package var expires: APITime

  package init(name: String, address: String, labels: [String], drained: Bool, expires: APITime) {
    (self.name, self.address, self.labels, self.drained, self.expires) = (name, address, labels, drained, expires)
  }
}

/// GET /v1/zone?label=&state=&name=&after=&limit= on a core member: one page, in the order of names. `name` is the start of names;
/// `state` may also be `old_key`. Other nodes answer 409.
package struct APIZonePage: Codable, Equatable, Sendable {
  package static let defaultLimit = 1_000

  package var summary: APIZoneSummary
  package var servers: [APIZoneServer]
  /// The `after` of the next page; null on the last one.
  @OrNull package var next: String?
  /// Only the first page of a list without `state` has them. Absent if there are none.
  package var keptKeys: [APIKeptKey]?

  package init(summary: APIZoneSummary, servers: [APIZoneServer], next: String?) {
    self.summary = summary
    self.servers = servers
    self.next = next
  }

  enum CodingKeys: String, CodingKey {
    case summary, servers, next
    case keptKeys = "kept_keys"
  }
}

/// A server's own place in its zone: `membership` of its status, and GET /v1/membership (404 on other nodes).
/// POST /v1/join has a running agent take up the key that `afloat join` has stored, and answers alike.
package struct APIMembership: Codable, Equatable, Sendable {
  package struct CoreMember: Codable, Equatable, Sendable {
    package var name: String
    package var address: String
    /// Null while that member hears this server; else the cause.
    @OrNull package var fault: String?
    /// Nil until a member has told it.
    package var role: String?

    package init(name: String, address: String, fault: String?) {
      self.name = name
      self.address = address
      self.fault = fault
    }
  }

  package var cluster: String
  package var name: String
  package var labels: [String]
  package var core: [CoreMember]
  /// The core's view of this server. Only GET /v1/membership asks for it.
  @OrNull package var seen: APIZoneServer? = nil

  package init(cluster: String, name: String, labels: [String], core: [CoreMember]) {
    self.cluster = cluster
    self.name = name
    self.labels = labels
    self.core = core
  }
}

extension APIMembership {
  /// The members as this server knows them. One that it cannot reach counts as dead.
  package var members: [APIMember] {
    core.map { member in
      let host: Substring = member.address[..<(member.address.lastIndex(of: ":") ?? member.address.endIndex)]
      return APIMember(
        name: member.name, address: String(host.filter { !"[]".contains($0) }), role: member.role ?? "unknown",
        state: member.fault == nil ? .alive : .dead, fault: member.fault)
    }
  }
}

/// POST /v1/invite.
package struct APIInviteRequest: Codable, Equatable, Sendable, OperatorOrder {
  @OrEmpty package var labels: [String] = []
  /// From a second to a year; nil: an hour.
  package var validMilliseconds: Int64?
  /// Ends all earlier invitations.
  package var revoke: Bool?
  /// A join may take this server's name while it is unreachable. `labels` default to that server's.
  package var replace: String?
  package var by: String?

  package init() {}

  enum CodingKeys: String, CodingKey {
    case labels, revoke, replace, by
    case validMilliseconds = "valid_ms"
  }
}

package struct APIInviteAnswer: Codable, Equatable, Sendable {
  /// Addresses of the core, with their port unless it is the usual one.
  package var core: [String]
  package var invitation: String
  package var ends: APITime
  package var warnings: [String]

  package init(core: [String], invitation: String, ends: APITime, warnings: [String]) {
    self.core = core
    self.invitation = invitation
    self.ends = ends
    self.warnings = warnings
  }
}

/// POST /v1/forget, and POST /v1/label with `add` and `remove`.
package struct APIZoneOrder: Codable, Equatable, Sendable, OperatorOrder {
  package var names: [String]
  @OrEmpty package var add: [String] = []
  @OrEmpty package var remove: [String] = []
  package var by: String?
  /// Overrides a refusal of the preflight.
  package var force: Bool?

  package init(names: [String]) { self.names = names }
}

/// POST /v1/leave, on a server.
package struct APILeaveRequest: Codable, Equatable, Sendable {
  /// Discards the key and tells the core nothing: for a copied machine, or a core that is gone.
  package var force: Bool?

  package init(force: Bool?) { self.force = force }
}

/// The answer to forget, label and leave.
package struct APIZoneAnswer: Codable, Equatable, Sendable {
  package var names: [String]
  package var warnings: [String]

  package init(names: [String], warnings: [String]) {
    self.names = names
    self.warnings = warnings
  }
}

extension Endpoints {
  package static let zone = APIEndpoint<NoBody, APIZonePage>(get: "/v1/zone")
  package static let invite = APIEndpoint<APIInviteRequest, APIInviteAnswer>(post: "/v1/invite")
  package static let label = APIEndpoint<APIZoneOrder, APIZoneAnswer>(post: "/v1/label")
  package static let forget = APIEndpoint<APIZoneOrder, APIZoneAnswer>(post: "/v1/forget")
  package static let membership = APIEndpoint<NoBody, APIMembership>(get: "/v1/membership")
  package static let join = APIEndpoint<NoBody, APIMembership>(post: "/v1/join", .local)
  package static let leave = APIEndpoint<APILeaveRequest, APIZoneAnswer>(post: "/v1/leave", .local)
}
