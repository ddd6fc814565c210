// Stores the views and deadlines of VIPs with offers after each heartbeat, so they are never older than the election's.

import ClusterNode
import Control
import Cryptography
import Election
import Kernel
import Membership
import Primitives

struct SteeringRefresh {
  private struct Entry {
    var vip: VIPIndex
    var slot: Int
    var servers: VIPConfiguration.Servers
    /// Routers follow a planned move late, so the previous holder passes packets on until then.
    var forwardsUntil = Instant(nanoseconds: 0)
  }

  private let deadlines: GateDeadlines?
  private var entries: [Entry] = []

  init(deadlines: GateDeadlines?) { self.deadlines = deadlines }

  /// Allocates.
  mutating func assign(_ node: borrowing ClusterNode<HeartbeatAuthenticator>, _ plan: ElectorPlan) {
    let before = exchange(&entries, with: [])
    for vip in plan.offeredVIPs where node.selfIndex.value < SteeringView.seatCount {
      guard let index = node.vipIndex(vip.name), let slot = plan.configuration.gateSlots?[vip.name] else { continue }
      var entry = Entry(vip: index, slot: slot, servers: vip.servers)
      if let old = before.first(where: { $0.slot == slot }) { entry.forwardsUntil = old.forwardsUntil }
      entries.append(entry)
    }
    for old in before where !entries.contains(where: { $0.slot == old.slot }) {
      deadlines?.endConnections(old.slot)
      deadlines?.stopSteering(old.slot)
    }
  }

  /// `sentAt` and `deadline` are on the boot clock.
  func refresh(_ node: borrowing ClusterNode<HeartbeatAuthenticator>, sentAt: Instant, deadline: Instant) {
    guard let deadlines, !entries.isEmpty else { return }
    let (now, keptUntil) = (Clock.monotonic, sentAt + GateRefresh.keptAtOnce)
    deadlines.keepTunnel(seat: node.selfIndex.value, until: keptUntil)
    for entry in entries {
      let (slot, view) = (entry.slot, node.steeringView(entry.vip, now: now))
      deadlines.setView(of: slot, ready: entry.servers == .all ? view.ready : 0, holder: view.holder)
      if entry.servers.areSteered { deadlines.prolongConnections(slot, until: keptUntil) }
      deadlines.steer(slot, until: entry.servers.areSteered ? deadline : min(deadline, entry.forwardsUntil))
    }
  }

  /// A previous holder must pass new connections on before its next heartbeat, because a stop closes its listeners sooner.
  func followSuccessors(_ node: borrowing ClusterNode<HeartbeatAuthenticator>, now: Instant, bootNow: Instant) {
    for entry in entries where entry.servers != .all && bootNow < entry.forwardsUntil {
      deadlines?.setView(of: entry.slot, ready: 0, holder: node.steeringView(entry.vip, now: now).holder)
    }
  }

  func has(_ vip: VIPIndex) -> Bool { entries.contains { $0.vip == vip } }

  /// Comes before the gate shuts for a planned move or a lost route. False for a VIP without offers.
  mutating func keepConnections(_ vip: VIPIndex, now: Instant) -> Bool {
    guard let deadlines, let index = entries.firstIndex(where: { $0.vip == vip }) else { return false }
    let slot = entries[index].slot
    entries[index].forwardsUntil = now + GateRefresh.keptAtOnce
    deadlines.prolongConnections(slot, until: now + GateRefresh.keptAtOnce)
    deadlines.steer(slot, until: deadlines.deadline(of: slot))
    return true
  }
}
