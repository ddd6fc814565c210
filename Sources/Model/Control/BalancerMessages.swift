// What the agent and its balancer say to each other; framing as in ElectorMessages.swift.

package import Primitives

package enum ProxyMode: String, Codable, Sendable { case http, tcp }

package enum ForwardedStyle: String, Codable, Sendable {
  case xForwarded = "x-forwarded"
  case xForwardedFor = "x-forwarded-for"
  case forwarded, both, none
}

package struct ListenerConfiguration: Codable, Equatable, Sendable {
  package struct Timeouts: Codable, Equatable, Sendable {
    package var requestHead = TimeSpan.seconds(10)
    package var idle = TimeSpan.seconds(60)
    package var clientBody = TimeSpan.seconds(30)
    /// True: any byte renews `clientBody`, as long as connections are not short. False: only a KiB does.
    package var allowsSlowBodies: Bool = true
    package var tunnel = TimeSpan.seconds(3600)
    /// In place of `tunnel` once either side has closed its direction.
    package var halfClosed: TimeSpan?
    /// The agent resets the connections that a drained node or server still has after this time.
    package var drain: TimeSpan?
    package init() {}
  }
  package struct Limits: Codable, Equatable, Sendable {
    package var connections = 20_000
    package var headByteCount = 16 * 1024
    package var headerCount = 100
    /// Nil: no limit.
    package var bodyByteCount: Int64?
    package var connectionsPerSource: Int?
    /// Of one connection of HTTP/2.
    package var streams: Int = 100
    package init() {}
  }
  /// With `tls`, the ports with TLS offer HTTP/2. `yes` allows it with prior knowledge on plain ports too.
  package enum HTTP2: String, Codable, Sendable { case tls, yes, no }
  package var name: String
  package var mode: ProxyMode
  /// In the order of the file. Worker w's socket for bind b is the b × threads + w th descriptor of `listen`.
  package var bind: [Endpoint]
  /// For the binds whose connections start with a PROXY header.
  package var proxySenders: [ProxySenders] = []
  /// For what no route takes; empty: 404.
  package var pool: String
  /// The first that matches takes a request.
  package var routes: [RouteConfiguration] = []
  /// Name of the response header that names node and server; nil: none.
  package var servedByHeader: String?
  package var forwardedTrust: [AddressPrefix]
  /// The paths of address lists with further trusted proxies.
  package var forwardedTrustFiles: [String] = []
  package var forwardedStyle: ForwardedStyle
  /// Whether servers get X-Forwarded-Port; nil: only where the request's Host names the same port.
  package var forwardedPort: Bool?
  /// False: requests and answers get no Via.
  package var forwardedVia: Bool = true
  /// True: fields with "_" in their names reach servers.
  package var forwardedUnderscores: Bool = false
  /// The header in which trusted peers name their client, in lower case.
  package var forwardedClient: String?
  /// The only forwarded headers that are accepted from trusted peers, in lower case; nil: all.
  package var forwardedKeep: [String]?
  /// The file has no `keep`, so `forwardedKeep` is its default.
  package var isKeepImplied: Bool = false
  /// X-Real-IP is accepted from untrusted peers too. Only `EarlierDefaults` sets this.
  package var acceptsRealIP: Bool = false
  package var compress: CompressionConfiguration?
  /// Single statuses come before classes.
  package var errorPages: [ErrorPage] = []
  package var timeouts: Timeouts
  package var limits: Limits
  /// TCP keepalive towards clients.
  package var keepalive: TimeSpan = .seconds(60)
  package var tls: ListenerTLS?
  package var http2: HTTP2 = .tls

  package init(
    name: String, mode: ProxyMode, bind: [Endpoint], pool: String, servedByHeader: String? = nil,
    forwardedTrust: [AddressPrefix] = [], forwardedStyle: ForwardedStyle = .xForwarded, timeouts: Timeouts = .init(),
    limits: Limits = .init()
  ) {
    self.name = name
    self.mode = mode
    self.bind = bind
    self.pool = pool
    self.servedByHeader = servedByHeader
    self.forwardedTrust = forwardedTrust
    self.forwardedStyle = forwardedStyle
    self.timeouts = timeouts
    self.limits = limits
  }
}

package struct BalancerConfiguration: Codable, Equatable, Sendable {
  /// Named in Via and `served_by_header`.
  package var node: String
  package var threads: Int
  /// 16 bytes derived from the cluster key (or random for a lone balancer without one): the key of the affinity cookie's
  /// tags. First issues, all are accepted.
  package var cookieKeys: [[UInt8]]
  package var listeners: [ListenerConfiguration]
  package var pools: [PoolConfiguration]
  /// Nil: requests are not logged.
  package var accessLog: AccessLogConfiguration?
  package var dns: DNSConfiguration?
  /// The pools of direct listeners. They have clients, although the balancer only checks them.
  package var directPools: [String] = []
  package var cache: CacheLimits = CacheLimits()
  package var addressLists: [AddressList] = []
  /// The usable password files.
  package var passwordLists: [PasswordList] = []
  /// Nil: nobody asks for `ProxyFigures`.
  package var proxyNames: ProxyNames?
  /// The binds that come without sockets, because other programs have their ports.
  package var busyBinds: [Endpoint]?

  package init(
    node: String, threads: Int, cookieKeys: [[UInt8]], listeners: [ListenerConfiguration],
    pools: [PoolConfiguration], accessLog: AccessLogConfiguration? = nil
  ) {
    self.node = node
    self.threads = threads
    self.cookieKeys = cookieKeys
    self.listeners = listeners
    self.pools = pools
    self.accessLog = accessLog
  }
}

/// What operators asked of a server.
package enum ServerAdministration: String, Codable, Sendable { case ready, drain, maint }

/// A standalone balancer stores these in `servers.json`, so a new field must be optional.
package struct ServerOrder: Codable, Equatable, Sendable {
  package var pool: String
  package var server: String
  package var administration: ServerAdministration
  /// 0 to 1,000; nil: what the configuration says.
  package var weight: Int?
  /// True: its agent is unreachable, so it gets no clients whatever its checks say.
  package var isSilent: Bool?
  /// True: it is a replica that stays beyond its pool's `max_lag`, so its sessions end as if it were down.
  package var isStale: Bool?
  /// True: an operator has set its state although the file has it start in maintenance.
  package var overridesFile: Bool?

  package init(
    pool: String, server: String, administration: ServerAdministration, weight: Int? = nil, overridesFile: Bool = false
  ) {
    self.pool = pool
    self.server = server
    self.administration = administration
    self.weight = weight
    self.overridesFile = overridesFile ? true : nil
  }
}

/// Agent → balancer.
package enum BalancerCommand: Codable, Sendable {
  /// The first message after those of `tls`. The listening sockets come with it (SCM_RIGHTS), listener by listener, bind by bind, worker by
  /// worker; already bound and listening, non-blocking, SO_REUSEPORT.
  case start(BalancerConfiguration)
  /// Another configuration, with as many threads, to be taken over without a connection being lost. With it come the
  /// sockets of `opened`, the addresses that are new, bind by bind, worker by worker. Answered by `reconfigured`, after
  /// which the sockets of addresses that are in it no more can be closed, or by `refused`.
  case reconfigure(BalancerConfiguration, revision: UInt64, opened: [Endpoint])
  /// Carries the first sockets of the next `start` or `reconfigure`, since one message holds few descriptors.
  case sockets
  /// Comes before the `start` or `reconfigure` that needs it, and whenever certificates or keys change.
  case tls(TLSUpdate)
  /// The whole list of orders that ask for something; replaces the one before.
  case orders([ServerOrder])
  /// The member's heartbeats have ended, so its servers may be gone too.
  case memberLost(NodeName)
  /// The whole list of routes that go elsewhere; replaces the one before.
  case switches([RouteSwitch])
  /// Answered by `blocksTaken`, unless the token is 0. The first one comes before `start`.
  case blocks(BlockChange, token: UInt64)
  /// These addresses are about to leave the node: close gently what is connected to them (first `Connection: close`, then
  /// new SYNs dropped while requests in flight finish). Answered by `quietened` at the latest after `deadline`.
  case quieten(token: UInt64, addresses: [IPAddress], deadline: TimeSpan)
  /// Answer to `BalancerReport.ignoreNewConnections`: from now on SYNs to these addresses are dropped.
  case newConnectionsIgnored(addresses: [IPAddress])
  /// These addresses are elsewhere, and their connections go on here. Those of HTTP/2 would never end, so they get a GOAWAY.
  case sendAway(addresses: [IPAddress])
  /// HTTP connections to these addresses close after each response, and new ones are accepted. Each repetition closes idle ones.
  case endKeepAlive(addresses: [IPAddress])
  /// Resets the TCP and upgraded connections of one server.
  case resetTunnels(pool: String, server: String)
  /// The addresses have left, or come back: SYNs to them are accepted again.
  case resume(addresses: [IPAddress])
  /// The access log goes to the descriptor that comes with it, from the next line on.
  case accessLog
  /// The name server's sockets come with it and replace the ones before: for each address one of UDP, then one of TCP.
  case nameServer
  /// The whole list; it is repeated before its orders end.
  case names([NameOrder])
  /// The whole list; it is repeated before its orders end. A new `serial` is answered by `writersTaken`.
  case writers([WriterOrder], serial: UInt64)
  /// Answered by `BalancerReport.figures`. Without a scope, it asks for everything.
  case figures(token: UInt64, scope: FiguresScope? = nil)
  /// Answered by `BalancerReport.cache`.
  case cache(CacheRequest, token: UInt64)
  /// Answered by `BalancerReport.recent`.
  case recent(RecentQuery, token: UInt64)
  /// Stop accepting, let connections finish within that time, reset what is left, then exit.
  case shutdown(within: TimeSpan)
}

/// `backup`: up, and gets nothing while others are.
package enum ServerState: String, Codable, Sendable {
  case up, down, starting, drain, maint, backup

  /// Whether a server in this state has a share of new clients; one that waits as a backup would have one.
  package func takesNewClients(weight: Int) -> Bool { (self == .up || self == .backup) && weight > 0 }
}

package struct ServerStatus: Equatable, Sendable {
  package var name: String
  package var endpoint: Endpoint
  package var state: ServerState
  package var weight: Int
  /// Requests in flight (HTTP) and open connections (TCP, tunnels) on it; idle pooled connections do not count.
  package var connections: Int
  package var requests: UInt64
  package var failures: UInt64
  /// The last check's result in words, empty before the first.
  package var lastCheck: String
  package var requestsPerSecond: Double
  /// The time of its last check, if that passed and its checks call it up, also during a drain. Without checks it is the status's time.
  package var passedAt: Instant?
  package var exclusion: ServerExclusion?
  /// Its checks call it down. `state` hides that during a drain, and has further causes.
  package var failsChecks: Bool = false
  /// Requests whose clients have left after waiting at least a second for a response.
  package var abandoned: UInt64 = 0

  package init(
    name: String, endpoint: Endpoint, state: ServerState, weight: Int, connections: Int, requests: UInt64,
    failures: UInt64, lastCheck: String, requestsPerSecond: Double = 0
  ) {
    self.requestsPerSecond = requestsPerSecond
    self.name = name
    self.endpoint = endpoint
    self.state = state
    self.weight = weight
    self.connections = connections
    self.requests = requests
    self.failures = failures
    self.lastCheck = lastCheck
  }
}

/// A cause besides failed checks that keeps a server out of its pool.
package enum ServerExclusion: String, Codable, Sendable {
  /// Requests have failed there. With the state `up`, the server is an outlier by its share of 5xx.
  case ejected
  case agentUnreachable = "agent_unreachable"
  /// The server works, but its check asks for the primary. Its state is `down`.
  case replica
}

extension ServerStatus {
  /// Of a server that no file names.
  package var configuration: ServerConfiguration { ServerConfiguration(name: name, endpoint: endpoint, weight: weight) }
}

package struct PoolStatus: Equatable, Sendable {
  package var name: String
  package var servers: [ServerStatus]
  /// Who they are is being looked up for the first time.
  package var isBeingLookedUp: Bool

  package init(name: String, servers: [ServerStatus], isBeingLookedUp: Bool = false) {
    self.name = name
    self.servers = servers
    self.isBeingLookedUp = isBeingLookedUp
  }

  package var byName: [String: ServerStatus] {
    Dictionary(servers.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
  }
}

package struct ListenerStatus: Codable, Equatable, Sendable {
  package var name: String
  package var connections: Int
  package var accepted: UInt64
  package var requests: UInt64
  package var refused: UInt64

  package init(name: String, connections: Int, accepted: UInt64, requests: UInt64, refused: UInt64) {
    self.name = name
    self.connections = connections
    self.accepted = accepted
    self.requests = requests
    self.refused = refused
  }
}

package struct BalancerStatus: Codable, Equatable, Sendable {
  package var pools: [PoolStatus]
  package var listeners: [ListenerStatus]
  package var warnings: [String]
  /// Nil without a name server.
  package var dns: DNSFigures?
  /// Nil unless a route has `cache`.
  package var cache: CacheStatus?
  /// By pool: a message about real hosts whose requests fail in the TLS handshake with its servers.
  package var hostOutages: [String: String] = [:]
  /// By `pool/server`: the latest error of a server that fails requests, but cannot be ejected.
  package var failingServers: [String: String] = [:]
  package var errorFindings: [ErrorFinding] = []
  /// By pool with `balance: one`: the name of its writer.
  package var writers: [String: String] = [:]
  package var shortages: [Shortage] = []
  /// By listener: the connections and requests that blocks have refused or ended, if there are any.
  package var blocked: [String: UInt64] = [:]
  /// Only one status has each sample.
  package var traffic: TrafficSample?

  package init(pools: [PoolStatus], listeners: [ListenerStatus], warnings: [String]) {
    self.pools = pools
    self.listeners = listeners
    self.warnings = warnings
  }
}

/// Balancer → agent.
package enum BalancerReport: Codable, Sendable {
  /// Accepting on every listener.
  case ready
  /// Soon after every change of a server's state, and every 250 ms unless `StatusFilter` holds it back. With thousands of
  /// servers, it comes a second after a change and every 5 s at the latest.
  case status(BalancerStatus)
  case serverChanged(pool: String, server: String, state: ServerState, cause: String)
  /// Many servers of a pool have come or gone at once.
  case poolChanged(pool: String, cause: String)
  /// The ejection of an outlier has begun or ended. The subject is `pool/server`, or the pool that is a side of a split.
  case outlier(subject: String, isEjected: Bool, cause: String)
  /// Every worker has taken over the configuration of that revision.
  case reconfigured(revision: UInt64)
  /// Nothing has changed.
  case refused(revision: UInt64, why: String)
  case quietened(token: UInt64)
  /// Questions wait for a new sign of life of another site.
  case proofWanted
  /// A connection had an event that its phase does not allow, and is reset. Each worker limits the rate of these reports.
  case illegalEvent(String)
  /// The answer to each `BalancerCommand.names`.
  case namesTaken
  /// No worker serves a client of the blocks up to this token.
  case blocksTaken(token: UInt64)
  /// No worker has a connection to a former writer.
  case writersTaken(serial: UInt64)
  case figures(BalancerFigures, token: UInt64)
  case cache(CacheResult, token: UInt64)
  case recent(RecentRequests, token: UInt64)
  /// See `PageDeletion.id`.
  case pagesDeleted([UInt64])
  /// Asks for SYNs to these addresses, and to no others, to be dropped on all listening sockets, because some kernels let
  /// only the privileged attach a socket filter. Comes before the `quietened` that counts on it. The balancer removes the
  /// filter itself.
  case ignoreNewConnections(addresses: [IPAddress])
  case failed(String)
}
