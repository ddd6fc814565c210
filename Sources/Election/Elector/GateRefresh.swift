// The heartbeat thread's hand on the kernel gate. A VIP that this node answers for is open from each heartbeat that was sent
// until the detection time that heartbeats tell the peers: when they give this node up, it has fallen silent. Nothing here
// asks the kernel; each change is one store.

import ClusterNode
import Control
import Cryptography
import Election
import Kernel
import Membership
import Primitives

struct GateRefresh {
  private let deadlines: GateDeadlines?
  /// By VIP of the node: its slot in the gate; none for a VIP that is not behind it.
  private var slots = [Int](repeating: GateRefresh.none, count: VIPIndex.limit)
  /// The VIPs that have a slot in the gate.
  private var gatedVIPs: [Int] = []
  /// Members' addresses on the links of VIPs whose connections can be kept, path by path; and each such VIP's path.
  private var addresses = [LinkAddresses?](repeating: nil, count: MemberIndex.limit * Arrival.pathLimit)
  private var paths = [Int](repeating: GateRefresh.none, count: VIPIndex.limit)
  /// `ElectorPlan.offPath`, by the indices of VIP and member.
  private var offPath = [[Int: LinkAddresses]?](repeating: nil, count: VIPIndex.limit)
  /// By service of the node: the slot of its fence.
  private var services = [Int](repeating: GateRefresh.none, count: ServiceLimits.services)
  private let ownIndex: MemberIndex
  /// Who has connections of a VIP that is about to be acquired.
  private var keepers = [MemberIndex?](repeating: nil, count: VIPIndex.limit)
  /// The gate knows the NAT connections of a term by `until`, so that stays the same until another member has held the VIP.
  private var forwarding: [(until: Instant, isKeeping: Bool)] = .init(
    repeating: (Instant(nanoseconds: 0), false), count: VIPIndex.limit)
  private var isOpen = [Bool](repeating: false, count: VIPIndex.limit)
  /// The gate's slots of the VIPs that this node serves as a standby too.
  private var servedSlots: [Int] = []
  private(set) var steering: SteeringRefresh
  /// The deadline of everything that is open.
  private var openUntil = Instant.distantFuture

  private static let none = -1

  /// Without `deadlines` nothing is gated.
  init(deadlines: GateDeadlines?, node: borrowing ClusterNode<HeartbeatAuthenticator>, plan: ElectorPlan) {
    self.deadlines = deadlines
    ownIndex = node.selfIndex
    steering = SteeringRefresh(deadlines: deadlines)
    assign(node, plan)
  }

  /// After a new configuration. VIPs that stay keep their slots in the node and in the gate. Allocates.
  mutating func assign(_ node: borrowing ClusterNode<HeartbeatAuthenticator>, _ plan: ElectorPlan) {
    let served = plan.servedVIPs.with(.standbys).compactMap { plan.configuration.gateSlots?[$0.name] }
    for slot in servedSlots where !served.contains(slot) { deadlines?.stopServing(slot) }
    servedSlots = served
    steering.assign(node, plan)
    for index in addresses.indices { addresses[index] = nil }
    for member in plan.configuration.members {
      guard let slot = node.memberIndex(member.name)?.value else { continue }
      for (path, address) in member.addresses.prefix(Arrival.pathLimit).enumerated() {
        addresses[slot * Arrival.pathLimit + path] = LinkAddresses(ofMember: address)
      }
    }
    for service in 0..<ServiceLimits.services {
      let thing = service < node.serviceCount ? node.serviceThing(service) : 0
      let name = plan.configuration.services.first { StableHash.hash($0.slotName) == thing }?.slotName
      let slot = name.flatMap { plan.configuration.gateSlots?[$0] } ?? Self.none
      guard slot != services[service] else { continue }
      shutService(service)
      services[service] = slot
    }
    for vip in 0..<VIPIndex.limit {
      let name = node.vipName(VIPIndex(vip))
      paths[vip] = name.flatMap { plan.pathOfConnections(ofVIP: $0) } ?? Self.none
      offPath[vip] = nil
      for (member, addresses) in name.flatMap({ plan.offPath[$0] }) ?? [:] {
        guard let index = node.memberIndex(member)?.value else { continue }
        offPath[vip] = (offPath[vip] ?? [:]).merging([index: addresses]) { $1 }
      }
      let slot = name.flatMap { plan.configuration.gateSlots?[$0] } ?? Self.none
      guard slot != slots[vip] else { continue }
      shut(VIPIndex(vip))
      if slots[vip] != Self.none { deadlines?.endConnections(slots[vip]) }
      forwarding[vip] = (Instant(nanoseconds: 0), false)
      slots[vip] = slot
    }
    gatedVIPs = slots.indices.filter { slots[$0] != Self.none }
  }

  private func address(of member: MemberIndex, beside vip: VIPIndex) -> LinkAddresses? {
    if let members = offPath[vip.value] { return members[member.value] }
    return paths[vip.value] == Self.none ? nil : addresses[member.value * Arrival.pathLimit + paths[vip.value]]
  }

  /// Whether something was open and its deadline has passed: a stall, or heartbeats that the system refused.
  func hasLapsed(at now: Instant) -> Bool { now >= openUntil }

  /// A heartbeat was sent. `sentAt`, on `Clock.boot`, must not be later than the sending; as the beginning of the wake-up that
  /// sent it, it is also not later than what the node knew: a process that was stopped in between stores a deadline that has
  /// passed, and opens nothing.
  mutating func refresh(_ node: borrowing ClusterNode<HeartbeatAuthenticator>, sentAt: Instant) {
    guard let deadlines else { return }
    // The peers are told whole microseconds.
    let deadline = sentAt + .microseconds(node.answeringTime.nanoseconds / 1_000)
    openUntil = .distantFuture
    for slot in servedSlots { deadlines.serve(slot, until: deadline) }
    steering.refresh(node, sentAt: sentAt, deadline: deadline)
    refreshLeases(node)
    for vip in gatedVIPs where node.leaseEnd(VIPIndex(vip)) == nil {
      if node.answers(for: VIPIndex(vip)) {
        deadlines.open(slots[vip], until: deadline)
        isOpen[vip] = true
        openUntil = deadline
      } else if isOpen[vip] {
        shut(VIPIndex(vip))
      }
    }
  }

  /// VIPs that only a lease lets this node answer for are open until it ends. It counts from what the node sent, so this may come
  /// late.
  mutating func refreshLeases(_ node: borrowing ClusterNode<HeartbeatAuthenticator>) {
    guard let deadlines else { return }
    for service in 0..<node.serviceCount where services[service] != Self.none {
      deadlines.open(services[service], until: node.serviceEnd(service) ?? Instant(nanoseconds: 0))
      deadlines.holdLease(services[service], until: node.serviceLeaseEnd(service))
    }
    for vip in gatedVIPs {
      guard let end = node.leaseEnd(VIPIndex(vip)) else { continue }
      deadlines.open(slots[vip], until: end)
      isOpen[vip] = false
    }
  }

  /// Shuts it, and leaves the connections that there are. The hands prolong that.
  mutating func keepConnections(_ vip: VIPIndex, now: Instant) {
    if steering.keepConnections(vip, now: now) { return shut(vip) }
    guard let deadlines, slots[vip.value] != Self.none, let own = address(of: ownIndex, beside: vip) else { return }
    forwarding[vip.value].isKeeping = true
    deadlines.shutKeepingConnections(
      slots[vip.value], until: now + Self.keptAtOnce, own: own, strays: now + Self.straysDropped)
    shut(vip)
  }

  /// A node whose hands stop altogether keeps connections no longer than this.
  static let keptAtOnce = TimeSpan.seconds(8)
  /// How long clients may take to hear of the new holder.
  private static let straysDropped = TimeSpan.seconds(1)

  /// The next acquisition leaves unknown connections to the member.
  mutating func passUnknown(_ vip: VIPIndex, to member: MemberIndex) { keepers[vip.value] = member }

  /// Before the VIP is open.
  mutating func acquire(_ vip: VIPIndex, now: Instant) {
    let keeper = keepers[vip.value].take()
    let resumesTerm: Bool = !forwarding[vip.value].isKeeping && now < forwarding[vip.value].until
    if !resumesTerm { forwarding[vip.value] = (now + ElectionLimits.connectionsKept, false) }
    // A returning holder must accept offers until its gate opens.
    guard let deadlines, slots[vip.value] != Self.none, !steering.has(vip) else { return }
    if keeper.flatMap({ address(of: $0, beside: vip) }) == nil {
      forwarding[vip.value].until = Instant(nanoseconds: 0)
      deadlines.endConnections(slots[vip.value])
    } else {
      redirectUnknown(vip, to: keeper)
    }
  }

  mutating func resumeForwarding(_ vip: VIPIndex, to member: MemberIndex, now: Instant) {
    forwarding[vip.value] = (now + ElectionLimits.connectionsKept, false)
    redirectUnknown(vip, to: member)
  }

  func redirectUnknown(_ vip: VIPIndex, to member: MemberIndex?) {
    guard let deadlines, slots[vip.value] != Self.none, !steering.has(vip) else { return }
    let (slot, until): (Int, Instant) = (slots[vip.value], forwarding[vip.value].until)
    let next: LinkAddresses? = member.flatMap { address(of: $0, beside: vip) }
    if !forwarding[vip.value].isKeeping {
      if let next { deadlines.passUnknown(slot, to: next, until: until) } else { deadlines.stopPassing(slot) }
    }
    deadlines.relayUnknown(slot, to: next, until: until)
  }

  /// Segments of the new holder's own connections may still travel down the chain, and must not be reset here.
  mutating func noteOtherHolder(of vip: VIPIndex, now: Instant) {
    if !forwarding[vip.value].isKeeping, !isOpen[vip.value] { forwarding[vip.value].until = Instant(nanoseconds: 0) }
    guard forwarding[vip.value].isKeeping, slots[vip.value] != Self.none, !steering.has(vip) else { return }
    deadlines?.dropStrays(slots[vip.value], until: now + Self.straysDropped)
  }

  func shutService(_ service: Int) {
    if services[service] != Self.none { deadlines?.shut(services[service]) }
  }

  mutating func shut(_ vip: VIPIndex) {
    guard let deadlines, slots[vip.value] != Self.none else { return }
    deadlines.shut(slots[vip.value])
    isOpen[vip.value] = false
    if !isOpen.contains(true) { openUntil = .distantFuture }
  }
}
