// One run of an elector: a real node and real tunnel peers, with a model of the stores into the gate's words and of the route.
// Change it together with GateRefresh, SteeringRefresh, Hands+Tunnel and Hands+Routes.

import ClusterNode
import Election
import Membership
import Primitives

final class SteeringElector {
  static let vip = VIPIndex(0)
  static let leasedVIP = VIPIndex(1)
  static let keptAtOnce = TimeSpan.seconds(8)
  static let routeOverlap = TimeSpan.milliseconds(100)

  let hasShares: Bool
  var configuration: ClusterConfiguration
  var node: ClusterNode<SimulatedAuthenticator>
  var peers: [TunnelPeer]
  /// The seats whose counts of responses have changed.
  var responded: UInt16 = 0
  /// The seats that were alive in the last snapshot.
  private var living: UInt16 = 0
  var isKeeping = false
  var isLeaving = false
  var wakeAt = Instant.distantFuture
  var probeAt = Instant.longAgo
  var lingersUntil = Instant.longAgo
  private(set) var openUntil = Instant.distantFuture
  private var seenHolders: UInt16 = 0
  private var forwardsUntil = Instant.longAgo

  init(_ configuration: ClusterConfiguration, hasShares: Bool, seed: UInt64, now: Instant) {
    (self.configuration, self.hasShares) = (configuration, hasShares)
    node = ClusterNode(
      configuration: configuration, authenticator: SimulatedAuthenticator(key: 1), bootID: BootID(high: seed, low: 1),
      randomSeed: seed, now: now)
    peers = configuration.members.map { _ in TunnelPeer() }
  }

  /// After each heartbeat.
  func refresh(_ kernel: inout SteeringKernel, now: Instant) {
    let (deadline, answers) = (now + node.answeringTime, node.answers(for: Self.vip))
    let keptUntil = kernel.fault == .keepsForever ? .distantFuture : now + Self.keptAtOnce
    var (slot, view) = (kernel.steered, node.steeringView(Self.vip, now: now))
    if hasShares {
      slot.present = kernel.fault == .offersOnlyToReady ? view.ready : .max
      (slot.keep, slot.steer) = (keptUntil, kernel.fault == .steersWhileKept ? keptUntil : deadline)
    } else {
      (view.ready, slot.steer) = (0, min(deadline, forwardsUntil))
      seenHolders |= view.holder
      slot.present = kernel.fault == .offersOnlyToSeenHolders && now >= forwardsUntil ? seenHolders : .max
    }
    (slot.view, slot.open, openUntil) = (view, answers ? deadline : .longAgo, answers ? deadline : .distantFuture)
    (kernel.steered, kernel.alive) = (slot, keptUntil)
    if kernel.fault == .steersLeasedVIP { kernel.slots[1].view = node.steeringView(Self.leasedVIP, now: now) }
  }

  func keepConnections(_ kernel: inout SteeringKernel, now: Instant) {
    (isKeeping, forwardsUntil) = (true, now + Self.keptAtOnce)
    (kernel.steered.keep, kernel.steered.steer) = (forwardsUntil, kernel.steered.open)
  }

  func acquire(_ kernel: inout SteeringKernel) {
    isKeeping = false
    kernel.steered.keep = .longAgo
  }

  func shut(_ kernel: inout SteeringKernel) { (kernel.steered.open, openUntil) = (.longAgo, .distantFuture) }

  func noteTunnelPeers(using status: inout StatusSnapshot, now: Instant) {
    node.snapshot(into: &status, now: now)
    living = 0
    for seat in peers.indices where ![.unheard, .dead].contains(status.members[seat].state) { living |= 1 << seat }
  }

  /// True if a round of probes is due.
  func updateTunnel(_ kernel: inout SteeringKernel, now: Instant) -> Bool {
    let probes = now >= probeAt
    if probes { probeAt = now + TunnelPeer.probeInterval }
    (kernel.reached, kernel.present) = (0, 0)
    for seat in peers.indices where seat != kernel.seat {
      if responded.has(seat) { peers[seat].noteResponse() }
      if probes { peers[seat].noteProbe() }
      peers[seat].note(isAlive: living.has(seat))
      if peers[seat].isReached { kernel.reached |= 1 << seat }
      if peers[seat].isPresent || kernel.fault == .offersToTheDead { kernel.present |= 1 << seat }
    }
    if kernel.fault == .offersOnlyToReached { kernel.present = kernel.reached }
    responded = 0
    return probes
  }

  func wantsRoute(_ kernel: SteeringKernel, now: Instant) -> Bool {
    if node.isHolder(Self.vip) || now < lingersUntil { return true }
    guard let view = kernel.steered.view else { return false }
    return view.ready.has(kernel.seat) && kernel.reached != 0 && view.holder & ~kernel.reached == 0
  }
}
