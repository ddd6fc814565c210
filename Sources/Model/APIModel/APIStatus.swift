// The answer of GET /v1/status, and the events.

/// One line of the durable log; GET /v1/events: an array of these, oldest first.
package struct APIEvent: Codable, Equatable, Sendable {
  package var time: APITime
  /// The node that saw it.
  package var node: String
  /// For instance vip_gained, vip_lost, member_dead, server_down, drained.
  package var kind: String
  /// The VIP, member, server (`POOL/SERVER`) or process.
  package var subject: String
  package var cause: String
  /// Times of the steps, where there were any: detect, decide, activate.
  package var stepsMilliseconds: [String: Double]

  package init(
    time: APITime, node: String, kind: String, subject: String, cause: String, stepsMilliseconds: [String: Double] = [:]
  ) {
    self.time = time
    self.node = node
    self.kind = kind
    self.subject = subject
    self.cause = cause
    self.stepsMilliseconds = stepsMilliseconds
  }

  enum CodingKeys: String, CodingKey {
    case time, node, kind, subject, cause
    case stepsMilliseconds = "steps_ms"
  }
}

/// A child of the agent, or the agent itself.
package struct APIProcess: Codable, Equatable, Sendable {
  package var name: String
  @OrNull package var pid: Int32?
  /// running, starting, stopped, or why it does not run.
  package var state: String
  package var restarts: Int

  package init(name: String, pid: Int32?, state: String, restarts: Int) {
    self.name = name
    self.pid = pid
    self.state = state
    self.restarts = restarts
  }
}

/// GET /v1/status.
package struct APIStatus: Codable, Equatable, Sendable {
  package var verdict: APIVerdict
  /// What the verdict rests on, worst first; printed behind it, separated by semicolons.
  package var reasons: [String]
  /// The reasons and the warnings with their codes.
  package var conditions: [Condition] = []
  /// Null for a lone balancer.
  @OrNull package var cluster: String?
  package var node: String
  package var version: String
  /// When the agent started.
  @OrNull package var started: APITime?
  package var members: [APIMember]
  package var vips: [APIVIP]
  package var services: [APIService]
  package var pools: [APIPool]
  package var listeners: [APIListener]
  package var drains: [APIDrain]
  package var processes: [APIProcess]
  /// What does not change the verdict and is worth knowing ("real-time scheduling refused: …").
  package var warnings: [String]
  /// Where the agent keeps what must outlive it.
  package var stateDirectory: String?
  package var certificates: [APICertificateSummary] = []
  /// On a core member whose zone has servers.
  package var zone: APIZoneSummary?
  /// On a server of a zone.
  package var membership: APIMembership?
  /// This member's rolling run, until it is finished or cancelled.
  package var rolling: APIRolling?
  /// Absent without receivers.
  package var alerts: APIAlerts?
  /// Absent without sites.
  package var dns: APIDNS?
  /// Absent without BGP VIPs.
  package var bgpSessions: [APIBGPSession]?

  package init(
    verdict: APIVerdict, reasons: [String], cluster: String?, node: String, version: String, started: APITime? = nil,
    members: [APIMember] = [], vips: [APIVIP] = [], services: [APIService] = [], pools: [APIPool] = [],
    listeners: [APIListener] = [], drains: [APIDrain] = [], processes: [APIProcess] = [], warnings: [String] = [],
    stateDirectory: String? = nil
  ) {
    self.verdict = verdict
    self.reasons = reasons
    self.cluster = cluster
    self.node = node
    self.version = version
    self.started = started
    self.members = members
    self.vips = vips
    self.services = services
    self.pools = pools
    self.listeners = listeners
    self.drains = drains
    self.processes = processes
    self.warnings = warnings
    self.stateDirectory = stateDirectory
  }

  /// By VIP.
  package var reach: [String: APIReach] { vips.reduce(into: [:]) { $0[$1.name] = $1.reach } }
  package var shares: [String: [APIMemberShare]] { vips.reduce(into: [:]) { $0[$1.name] = $1.shares } }

  enum CodingKeys: String, CodingKey {
    case verdict, reasons, conditions, cluster, node, version, started, members, vips, services, pools, listeners,
      drains,
      processes, warnings, certificates, zone, membership, rolling, alerts, dns
    case stateDirectory = "state_directory"
    case bgpSessions = "bgp_sessions"
  }
}

extension Endpoints {
  package static let status = APIEndpoint<NoBody, APIStatus>(get: "/v1/status")
  package static let events = APIEndpoint<NoBody, [APIEvent]>(get: "/v1/events")
}
