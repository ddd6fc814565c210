// The statistics that only HAProxy's tools ask for. The balancer gathers them only while the file has the section `haproxy`.

/// HAProxy's name for each listener or pool whose own name differs. Several of them can make up one frontend or backend.
package struct ProxyNames: Codable, Equatable, Sendable {
  private let listeners: [String: String]
  private let pools: [String: String]

  package init(listeners: [String: String], pools: [String: String]) {
    (self.listeners, self.pools) = (listeners, pools)
  }

  package func frontend(of listener: String) -> String { listeners[listener] ?? listener }
  package func backend(of pool: String) -> String { pools[pool] ?? pool }
}

/// The part of the statistics that a command of HAProxy's socket needs. It has no routes.
package struct FiguresScope: Codable, Equatable, Sendable {
  package enum Servers: Codable, Equatable, Sendable {
    /// Only this choice includes the totals of the pools and of their backends.
    case all
    case named([String])
    /// Counted from 0, through all pools of the scope.
    case place(Int)
  }

  /// Whole frontends and backends, by Afloat's names.
  package var listeners: Set<String>
  package var pools: Set<String>
  package var servers: Servers

  package init(listeners: Set<String> = [], pools: Set<String> = [], servers: Servers = .all) {
    (self.listeners, self.pools, self.servers) = (listeners, pools, servers)
  }
}

package struct ProxyFigures: Codable, Equatable, Sendable {
  /// Events in the last second, and the most in any second.
  package struct Rate: Codable, Equatable, Sendable {
    package var current: UInt64 = 0
    package var highest: UInt64 = 0

    package init() {}
  }

  /// The phases of a request, in the order of `Upstream.times`.
  package enum Phase: Int, CaseIterable, Sendable { case queue, connect, response, total }

  /// In milliseconds. The average covers recent requests.
  package struct Time: Codable, Equatable, Sendable {
    package var average: UInt64
    package var highest: UInt64

    package init(average: UInt64, highest: UInt64) { (self.average, self.highest) = (average, highest) }
  }

  package struct Frontend: Codable, Equatable, Sendable {
    package var highestConnections: UInt64 = 0
    package var connectionRate: Rate = Rate()
    package var requestRate: Rate = Rate()
    package var denied: UInt64 = 0
    /// Requests that were malformed, cut off or late.
    package var invalid: UInt64 = 0

    package init() {}
  }

  /// A server, or a backend.
  package struct Upstream: Codable, Equatable, Sendable {
    package var highestConnections: UInt64 = 0
    package var waiting: UInt64 = 0
    package var highestWaiting: UInt64 = 0
    /// A server counts each attempt, and a backend each request.
    package var sessions: UInt64 = 0
    package var rate: Rate = Rate()
    /// Nil before the first session.
    package var secondsSinceSession: Int64?
    /// The attempts for which the algorithm has chosen the server.
    package var balanced: UInt64 = 0
    package var retries: UInt64 = 0
    package var redispatches: UInt64 = 0
    package var connectErrors: UInt64 = 0
    package var responseErrors: UInt64 = 0
    package var clientAborts: UInt64 = 0
    package var serverAborts: UInt64 = 0
    package var bytesIn: UInt64 = 0
    package var bytesOut: UInt64 = 0
    /// By the first digit of the status; 0 stands for no response. Only a backend counts the balancer's own responses.
    package var responses: [UInt64] = []
    /// By `Phase`.
    package var times: [Time] = []
    /// Nil for a backend, and for a server without checks.
    package var check: CheckReport?

    package init() {}
  }

  package var threads: Int = 1
  package var idlePercent: UInt64 = 100
  package var connectionRate: Rate = Rate()
  package var handshakeRate: Rate = Rate()
  package var fullHandshakeRate: Rate = Rate()
  /// By HAProxy's names.
  package var frontends: [String: Frontend] = [:]
  package var backends: [String: Upstream] = [:]
  /// In the order of `BalancerFigures.pools` and their servers.
  package var servers: [[Upstream]] = []

  package init() {}
}

/// The checks of one server.
package struct CheckReport: Codable, Equatable, Sendable {
  package enum Result: String, Codable, Sendable {
    case connected, connectFailed, connectTimedOut
    case handshakeDone, handshakeFailed, handshakeTimedOut
    case passed, wrongStatus, wrongResponse, responseTimedOut
    case scriptPassed, scriptFailed, scriptTimedOut
  }

  /// Of the last check outside maintenance; nil before the first.
  package var result: Result?
  /// Of an HTTP response.
  package var status: Int?
  package var milliseconds: Int64 = 0
  /// Checks in a row that contradict the server's state.
  package var streak: Int = 0
  /// Failed checks, apart from those of a server that was down already.
  package var failures: UInt64 = 0

  package init() {}
}
