// Stateful services in the gate's warden: their ports, and the members that replicate through these.

internal import Control
internal import Gate
internal import Kernel
internal import Primitives

/// The parts to guard. In the middle of a reload they hold a VIP or service both as it was and as it will be.
struct GuardedParts {
  var vips: [VIPConfiguration] = []
  var services: [LeasedService] = []
  var members: Set<IPAddress> = []
  var heartbeatInterfaces: [String] = []
  var isVoter = false

  init() {}

  init(_ configuration: ElectorConfiguration) {
    (vips, heartbeatInterfaces) = (configuration.vips, configuration.interfaces)
    (services, isVoter) = (configuration.services, configuration.isVoter)
    members = Set(configuration.members.flatMap(\.addresses))
  }

  func and(_ others: Self) -> Self {
    var all = self
    all.vips += others.vips.filter { !vips.contains($0) }
    all.services += others.services.filter { !services.contains($0) }
    all.members.formUnion(others.members)
    return all
  }

  var hasProbes: Bool { vips.contains { $0.reach?.probePort != nil } }

  /// In the middle of a reload, a VIP has a quorum only if both of its versions have one.
  func hasQuorum(_ name: String) -> Bool {
    let versions = vips.filter { $0.name == name }
    return !versions.isEmpty && versions.allSatisfy { $0.servers == .leaseHolder }
  }

  func quorumVIPs(slots: [String: Int], left: Set<String>) -> [StaleTranslations.VIP] {
    vips.filter { isVoter && $0.servers == .leaseHolder && hasQuorum($0.name) }.map {
      StaleTranslations.VIP(
        addresses: $0.addresses.map(\.address), slot: slots[$0.name], hasLeft: left.contains($0.name))
    }
  }

  var needsFurtherInterfaces: Bool { isVoter && vips.contains { $0.servers == .leaseHolder } }

  /// The whole gate on every interface would cut a standby's guests off from the holder.
  func uplinks(among links: [NetworkLink], routed: Set<String>) -> Set<String> {
    guard vips.contains(where: { $0.announcement == .bgp || $0.servers.areSteered }) else { return [] }
    return Set(
      links.filter { $0.isUplink || heartbeatInterfaces.contains($0.name) || routed.contains($0.name) }.map(\.name))
  }

  func update(_ programs: inout SteeringPrograms, of gate: borrowing KernelGate, sources: Set<IPAddress>) -> Bool {
    let steered = isVoter ? vips.compactMap(\.steering) : []
    return programs.update(
      gate, peers: isVoter && vips.contains(where: { $0.handover == .offers }) ? members.union(sources) : nil,
      shared: steered.flatMap(\.shared),
      hasDirect: steered.contains(where: \.hasDirectListeners))
  }

  /// Services first: without a slot nobody leads them, while a VIP is held without a gate too.
  var slotNames: [String] { services.map(\.slotName) + vips.map(\.name) }
}

/// Unlike a VIP's address, a port is guarded from the moment that it is configured, and stays so whatever fails: a node that is not
/// sure of its gate does not lead, and then its clients have to find it shut.
struct GuardedPorts {
  private var guarded: [UInt16: Int] = [:]
  private var admitted: Set<IPAddress> = []
  private(set) var isAttached = false
  private var error: String?
  /// A program has listened there beyond the gate's reach. That is remembered, since it may listen only while this node leads.
  private var missedPort: UInt16?
  /// One miss proves nothing, because a unit may have stopped during the search.
  private var missedOnce: Set<UInt16> = []

  /// Why the ports are not behind the gate.
  var fault: String? {
    error
      ?? missedPort.map {
        "the program on port \($0) runs outside the agent's cgroup namespace (start the container with --cgroupns=host)"
      }
  }

  /// Tells the kernel what has changed. With ports that are to be guarded it is in force once the gate is attached.
  mutating func change(to parts: GuardedParts, _ slots: [String: Int], _ gate: borrowing KernelGate) {
    var wanted: [UInt16: Int] = [:]
    for vip in parts.vips { if let port = vip.reach?.probePort { wanted[port] = slots[vip.name] } }
    for service in parts.services {
      guard let slot = slots[service.slotName] else { continue }
      for port in service.ports { wanted[port] = slot }
    }
    error = nil
    do throws(GateFault) {
      for address in parts.members where !admitted.contains(address) {
        try gate.admitMember(address)
        admitted.insert(address)
      }
      for (port, slot) in wanted where guarded[port] != slot {
        try gate.guardPort(port, by: slot)
        guarded[port] = slot
      }
      for port in guarded.keys where wanted[port] == nil {
        try gate.releasePort(port)
        guarded[port] = nil
      }
      for address in admitted where !parts.members.contains(address) {
        try gate.dismissMember(address)
        admitted.remove(address)
      }
      // Also what an agent with another configuration left.
      if guarded.isEmpty { try detach() }
    } catch { self.error = "\(error)" }
  }

  /// Attaches it where it is missing. Returns what another program took away, in words.
  mutating func look(_ gate: borrowing KernelGate) -> [String] {
    let missed: Set<UInt16> = Set(guarded.keys.filter(KernelGate.misses))
    missedPort = missedPort.flatMap { guarded[$0] == nil ? nil : $0 } ?? missed.intersection(missedOnce).min()
    missedOnce = missed
    guard !guarded.isEmpty, !gate.hasPortsAttached() else { return [] }
    let wasAttached = isAttached
    isAttached = false
    do throws(GateFault) {
      try gate.attachPorts()
      isAttached = true
      error = nil
    } catch { self.error = "\(error)" }
    return wasAttached ? ["another program removed the kernel gate from the service ports"] : []
  }

  mutating func detach() throws(GateFault) {
    isAttached = false
    try KernelGate.detachPorts()
  }

  func guards(_ service: LeasedService) -> Bool { service.ports.isEmpty || isAttached && fault == nil }
}

extension GuardedParts {
  func clients(of name: String, slots: [String: Int]) -> ServiceClients? {
    services.first { $0.name == name }.map { service in
      let vip = vips.first { $0.name == service.vip }
      return ServiceClients(
        ports: service.ports, addresses: vip?.addresses.map(\.address) ?? [], members: members,
        slot: slots[service.slotName], vipSlot: vip.flatMap { slots[$0.name] })
    }
  }
}
