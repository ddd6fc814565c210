// The narrow protocols between the core and the features. The core finds a feature's one among the parts, and works without it.

package import APIModel
package import Control
package import Drains
package import Intents
package import Primitives
package import Quorum

/// Drains, on a member or on a server of a zone. Each call returns once it is recorded, or throws `Refusal`.
package protocol DrainControl: Sendable {
  /// `origin` is the node on which the command was typed.
  func drain(_ request: APIDrainRequest, from origin: NodeName) async throws -> APIDrainAnswer
  func undrain(_ request: APIUndrainRequest, from origin: NodeName) async throws -> APIUndrainAnswer
  func drains() async -> [APIDrain]
  /// The drain belongs to this member's rolling run.
  func drain(forRun request: APIDrainRequest) async throws
  /// An owner ends its own drain, unless that has changed meanwhile. `cause` is for the event.
  func end(_ drain: DrainIntent, of node: NodeName, cause: String) async throws
}

extension DrainControl {
  package func drain(forRun request: APIDrainRequest) async throws {
    throw Refusal(.conflict, "this node is no member")
  }

  package func end(_ drain: DrainIntent, of node: NodeName, cause: String) async throws {
    throw Refusal(.conflict, "this node is no member")
  }
}

/// The drains of a node that is neither a member nor a server.
package struct NoDrains: DrainControl {
  package init() {}

  package func drain(_ request: APIDrainRequest, from origin: NodeName) throws -> APIDrainAnswer {
    throw Refusal(
      .conflict, "a standalone balancer cannot be drained (to drain a server, run afloat server POOL/SERVER drain)")
  }

  package func undrain(_ request: APIUndrainRequest, from origin: NodeName) throws -> APIUndrainAnswer {
    throw Refusal(.conflict, "this is a standalone balancer: there is no drain to undo")
  }

  package func drains() -> [APIDrain] { [] }
}

package protocol PlanControl: Sendable {
  /// Hands the children a plan from memory, as a reload does. No reload comes between `make` and `done`. Throws `Refusal`.
  func replan(_ make: @Sendable () -> SupervisorPlan, done: @Sendable () -> Void) async throws
}

/// The servers that have joined this cluster's zone.
package protocol ServerRegistry: Sendable {
  /// Changes whenever `drains` or `orders` may have.
  var revision: UInt64 { get }
  var hasServers: Bool { get }
  /// Rises with each `afloat invite --revoke`, on all members.
  var invitationRound: Int { get }
  func isServer(_ node: NodeName) -> Bool
  /// Nil unless `forget_after` has removed the server, and it may still return.
  func keptServer(_ node: NodeName) -> KeptServer?

  /// Puts the servers into the file's pools. A server that has lost its label stays while it is `inUse`.
  func fill(_ pools: [PoolConfiguration], _ cluster: ElectorConfiguration?, inUse: [LabelledPool: Set<String>])
    -> [PoolConfiguration]
  /// True while a pool holds a server only for its connections.
  func hasLeavers(in pools: [PoolConfiguration]) -> Bool
  /// Adds the balancer's orders that follow from the zone alone.
  func orders(besides given: [ServerOrder], pools: [PoolConfiguration]) -> [ServerOrder]

  var drains: [NodeName: DrainIntent] { get }
  func risks(ofDrain node: NodeName, from origin: NodeName) -> [Risk]
  /// The change is in force here on return. The result spreads it, and returns the members that have not recorded it.
  func setDrain(_ intent: DrainIntent?, of node: NodeName) -> @Sendable () async -> [Unconfirmed]
  /// By member.
  func reports(on node: NodeName) -> [NodeName: NodeReport.Received]
  func shareDrains(with peer: NodeName)
  /// Tells the other members how the servers of the `followed` drains are used here. `uses` is nil without the balancer's report.
  func report(
    _ uses: [ServerUse]?, of followed: [NodeName: DrainIntent], resetCounts: [String: Int], now: Instant)
}

package struct KeptServer: Sendable {
  package let labels: [String]
  package let drain: DrainIntent?

  package init(labels: [String], drain: DrainIntent?) { (self.labels, self.drain) = (labels, drain) }
}

package struct LabelledPool: Hashable, Sendable {
  package var pool: String
  package var label: String

  package init(pool: String, label: String) {
    self.pool = pool
    self.label = label
  }
}

/// The stateful services of this cluster.
package protocol ServiceControl: Sendable {
  func leader(of service: String) -> NodeName?
  /// Throws `Refusal` if the move is impossible.
  func risks(ofMoving service: ServiceConfiguration, to target: NodeName, _ sources: APISources) throws -> [Risk]
  func move(_ service: ServiceConfiguration, _ request: APIMoveRequest) async throws -> APIMoveAnswer

  /// The servers that are out of their pool's role now.
  func exclusions(in pools: [PoolConfiguration]) -> [ServerName: RoleExclusion]

  /// The voters have agreed on another document.
  func take(_ standing: VoterStanding)
  /// Whether the new voters know the leaders that the old ones have registered. Asked again until they do.
  func isHandedOver(_ document: AcceptedDocument) -> Bool
}

/// A part that knows of files which this member lacks and another one has. See `ServingState.gap`.
package protocol FileWatching: Sendable {
  /// `mayPass`: a deployment may be replacing them.
  var missingFiles: (cause: String, mayPass: Bool)? { get }
}

/// The clients that operators have blocked.
package protocol BlockListing: Sendable {
  /// For a new balancer. Nil if there are none.
  var allBlocks: BlockChange? { get }
}

/// The flows that pass this node besides its balancer.
package protocol FlowCounting: Sendable {
  var counts: DirectFigures { get }
}

package enum RoleExclusion: Equatable, Sendable {
  case outOfRole, dead
  /// A replica that stays beyond its pool's `max_lag` also loses its sessions.
  case stale(isDead: Bool)
}

/// Afloat's own name servers, as the place for the TXT values of ACME challenges.
package protocol ChallengeHosting: Sendable {
  func serveChallenge(_ value: String)
  func withdrawChallenge(_ value: String)
  /// The sites in which some node has not confirmed the value; nil without sites.
  func sitesLackingChallenge(_ value: String) -> [(name: String, isReachable: Bool)]?
}
