// The port to this node's supervision: the reports of its children, and orders to them.

package import APIModel
package import Control
package import Primitives
package import Quorum

/// This node as its children report it, at one moment.
package struct NodeView: Sendable {
  /// Nil while the elector has not reported, or is down.
  package var elector: ElectorStatus?
  /// Nil while the balancer has not reported, or is down.
  package var balancer: BalancerStatus?
  /// The arrival of that status.
  package var balancerAt: Instant?
  package var balancerReady = false
  package var processes: [APIProcess] = []
  /// VIPs that this node has handed over, and whose connections go on here.
  package var keptVIPs: Set<String> = []
  /// Who hears whom, among the members that are alive.
  package var links: [LinkStatus] = []
  /// By VIP: what it requires of this node, and what of it is there.
  package var requirements: [String: [APIRequirement]] = [:]
  /// See `CheckFacts.obstacle`.
  package var obstructedVIPs: Set<String> = []
  /// From the agent itself and from the guardian.
  package var warnings: [String] = []
  /// Nil for a lone balancer.
  package var gate: GateView?
  /// Nil without `cluster.adopt`.
  package var adoption: APIAdoption?
  package var switches: [RouteSwitch] = []
  /// The balancer has been told to close its listeners.
  package var isStopping = false
  /// By VIP: the failure of its hook's last run.
  package var hookFailures: [String: String] = [:]
  /// Grows with each update, unless a child's status only repeats the one before.
  package var revision: UInt64 = 0
  /// See `BusyPort`.
  package var busyEndpoints: Set<Endpoint> = []

  package init() {}
}

package enum DrainReason: Sendable { case order, stop }

/// What the operators' side may see of this node and have it do. None of it blocks.
package protocol NodeControls: AnyObject, Sendable {
  var view: NodeView { get }
  /// Yields after each change of `view`; bursts are merged.
  func changes() -> AsyncStream<Void>
  /// The whole list of orders that differ from `ready`, drains of members included. Kept over restarts of the balancer.
  func setOrders(_ orders: [ServerOrder])
  /// The whole list of routes that operators sent elsewhere. Kept over restarts of the balancer.
  func setSwitches(_ switches: [RouteSwitch])
  /// Resumes `reply` once the change is in effect, or with a `Refusal`. A later balancer starts with `BlockListing.allBlocks`.
  func changeBlocks(_ change: BlockChange, reply: CheckedContinuation<Void, any Error>)
  /// See `BalancerCommand.writers`. The caller repeats it, so a new or busy balancer may miss one.
  func setWriters(_ orders: [WriterOrder], serial: UInt64)
  /// While any reason holds, this node gives its VIPs away and takes none. Kept over restarts of the elector.
  func setDraining(_ draining: Bool, for reason: DrainReason)
  /// A drain leaves these VIPs here for now, and each of their connections ends after its request. Each call closes the idle ones.
  func deferDrain(of vips: [VIPConfiguration])
  /// Asks the service manager for this much more time to stop.
  func extendStop(by time: TimeSpan)
  /// By VIP. They replace the source's earlier facts, and are kept over restarts of the elector.
  func setFacts(_ facts: [String: CheckFacts], from source: CheckFacts.Source)
  /// See `ElectorCommand.otherAddresses`. Kept over restarts of the elector.
  func setOtherAddresses(_ addresses: [NodeName: [IPAddress]])
  /// The digest of the intents that heartbeats carry, so that nodes notice a difference. Kept over restarts of the elector.
  func setIntentsDigest(_ digest: UInt64)
  /// This node's standing as a voter, from its disk. Kept over restarts of the elector.
  func setVoters(_ standing: VoterStanding)
  /// This node's wishes about a service's lease. Kept over restarts of the elector.
  func setService(_ wish: ServiceWish)
  /// Resets the clients of a service that this node no longer serves; with `outgoing`, this node's connections to its VIP. Blocks.
  func resetClients(of service: String, outgoing: Bool)
  /// Opens the ports of a service that this node does not lead, for this long from now. Zero shuts them.
  func openReplica(of service: String, for time: TimeSpan)
  /// While the service may be a primary here, other members reach its ports only under its lease. A new service counts as one.
  func setPrimary(_ mayBePrimary: Bool, of service: String)
  /// See `BalancerCommand.resetTunnels`.
  func resetTunnels(of server: String, in pool: String)
  /// Moves a VIP that this node holds and waits for the result.
  func move(_ request: APIMoveRequest) async throws -> APIMoveAnswer
  /// Writes to the durable log; the time is now.
  func record(_ kind: String, subject: String, cause: String)
  /// All that the balancer has counted. Throws `Refusal` where it does not answer.
  func figures(of scope: FiguresScope?) async throws -> BalancerFigures
}

extension NodeControls {
  package func figures() async throws -> BalancerFigures { try await figures(of: nil) }
  package func deferDrain(of vips: [VIPConfiguration]) {}
  package func changeBlocks(_ change: BlockChange, reply: CheckedContinuation<Void, any Error>) { reply.resume() }
  package func setWriters(_ orders: [WriterOrder], serial: UInt64) {}
  package func extendStop(by time: TimeSpan) {}
  package func setFacts(_ facts: [String: CheckFacts], from source: CheckFacts.Source) {}
  package func setOtherAddresses(_ addresses: [NodeName: [IPAddress]]) {}
  /// A node without a gate leads no service.
  package func resetClients(of service: String, outgoing: Bool) {}
  package func resetTunnels(of server: String, in pool: String) {}
  package func openReplica(of service: String, for time: TimeSpan) {}
  package func setPrimary(_ mayBePrimary: Bool, of service: String) {}
}
