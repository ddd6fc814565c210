// The agent's configuration, checked and translated for the election.

import ClusterNode
import Control
import Cryptography
import Election
import Kernel
import Membership
import Primitives
import Wire

/// Why a configuration cannot be carried out, in words.
struct PlanFault: Error, Equatable, CustomStringConvertible {
  let description: String
  init(_ description: String) { self.description = description }
}

/// A configuration that the elector can carry out.
struct ElectorPlan: Sendable {
  let configuration: ElectorConfiguration
  let cluster: ClusterConfiguration
  let authenticator: HeartbeatAuthenticator
  /// This node's addresses, by path: from these heartbeats are sent.
  let addresses: [IPAddress]
  /// The members' addresses beside each VIP that keeps its connections on an interface without heartbeats.
  let offPath: [String: [NodeName: LinkAddresses]]
  /// One for each key.
  let tokens: [SteeringTunnel.Token]
  /// Some member responds through the tunnel, so a BGP VIP can keep its connections.
  let hasTunnel: Bool

  init(_ configuration: ElectorConfiguration, hasTunnel: Bool = false) throws(PlanFault) {
    (self.configuration, self.hasTunnel) = (configuration, hasTunnel)
    guard let own = configuration.members.first(where: { $0.name == configuration.node }) else {
      throw PlanFault("this node, \(configuration.node), is not among the members")
    }
    addresses = own.addresses
    guard configuration.members.count <= MemberIndex.limit else {
      throw PlanFault("\(configuration.members.count) members exceed the limit of \(MemberIndex.limit)")
    }
    guard configuration.services.count <= ServiceLimits.services else {
      throw PlanFault("the services exceed the limit of \(ServiceLimits.services)")
    }
    guard configuration.vips.count <= VIPIndex.limit else {
      throw PlanFault("\(configuration.vips.count) VIPs exceed the limit of \(VIPIndex.limit)")
    }
    guard (1...HeartbeatAuthenticator.maximumKeyCount).contains(configuration.keys.count),
      configuration.keys.allSatisfy({ $0.count == 32 })
    else { throw PlanFault("cluster.key must be one or two keys of 32 bytes") }
    guard configuration.heartbeat > .zero, configuration.deadAfter > 0 else {
      throw PlanFault("cluster.heartbeat and cluster.dead_after must be positive")
    }
    guard (1...Arrival.pathLimit).contains(configuration.interfaces.count) else {
      throw PlanFault("heartbeats need 1 to \(Arrival.pathLimit) interfaces, not \(configuration.interfaces.count)")
    }
    guard own.addresses.count == configuration.interfaces.count else {
      throw PlanFault("this node has \(own.addresses.count) addresses for \(configuration.interfaces.count) interfaces")
    }
    for member in configuration.members where member.addresses.map(\.family) != own.addresses.map(\.family) {
      throw PlanFault("\(member.name) uses different address families (IPv4, IPv6) than \(own.name)")
    }
    let offPath = Self.offPath(configuration)
    self.offPath = offPath
    authenticator = HeartbeatAuthenticator(clusterKeys: configuration.keys)
    tokens = configuration.keys.map {
      .init(secret: KeyDerivation.derive(.tunnel, from: $0, byteCount: SteeringTunnel.Token.secretByteCount))
    }
    cluster = ClusterConfiguration(
      clusterName: configuration.clusterName, node: configuration.node, heartbeat: configuration.heartbeat,
      deadAfter: configuration.deadAfter, aloneAfter: configuration.aloneAfter,
      transport: configuration.transport == .unicast ? .unicast : .multicast, pathCount: configuration.interfaces.count,
      members: configuration.members.map {
        .init(name: $0.name, mayHold: $0.role == .voter)
      },
      vips: configuration.vips.map {
        .init(
          name: $0.name, prefer: $0.prefer, failback: FailbackRule($0.failback), isConditional: $0.isConditional,
          announce: $0.announce, isGated: configuration.gateSlots?[$0.name] != nil,
          keepsConnections: $0.handover == .offers
            ? hasTunnel && !$0.servers.areSteered
            : Self.pathOfConnections(of: $0, configuration) != nil || offPath[$0.name] != nil,
          lease: $0.lease,
          addresses: Self.digest(of: $0), service: Self.service(of: $0, configuration),
          hasOwnLink: $0.announcement == .arp && !configuration.interfaces.contains($0.interface),
          pauseTolerance: $0.announcement == .arp && $0.handover != .offers
            ? configuration.pauseTolerance ?? .zero : .zero, group: $0.group)
      },
      services: configuration.services.map {
        .init(
          name: $0.slotName, lease: $0.lease, node: configuration.node, prefer: $0.prefer,
          among: configuration.members.filter { $0.role == .voter }.map(\.name))
      }, digest: configuration.digest, softwareVersion: Software.version)
  }

  /// A member with another kind of `reach` or steering gets no planned move. Members compare this digest, so it must not change.
  private static func digest(of vip: VIPConfiguration) -> UInt32 {
    var plain = AddressesDigest(vip.addresses.map(\.address)).value
    if let steering = vip.steering {
      let kind = "steering \(vip.servers == .all) \(steering.hasDirectListeners) \(vip.servers.areSteered)"
      plain = StableHash.fold(StableHash.combine(UInt64(plain), StableHash.hash(kind)))
    }
    if vip.announcement == .bgp { return StableHash.fold(StableHash.combine(UInt64(plain), StableHash.hash("bgp"))) }
    return vip.reach.map {
      StableHash.fold(
        StableHash.combine(UInt64(plain), StableHash.hash($0.kind + (vip.servers == .standbys ? "" : " leased"))))
    } ?? plain
  }

  /// The VIPs that this node serves whether or not it holds them.
  var servedVIPs: [VIPConfiguration] {
    // Without the gate, a standby would respond to ARP.
    configuration.vips.filter {
      ($0.servers == .standbys || $0.servers.areSteered && configuration.gateSlots?[$0.name] != nil)
        && configuration.isVoter
    }
  }

  var offeredVIPs: [VIPConfiguration] {
    let hasSeats = configuration.isVoter && configuration.members.count <= SteeringView.seatCount
    return hasSeats ? configuration.vips.with(.offers) : []
  }

  /// The one that the VIP follows, by the hash of its slot's name; 0 for none.
  private static func service(of vip: VIPConfiguration, _ configuration: ElectorConfiguration) -> UInt64 {
    configuration.services.first { $0.vip == vip.name }.map { StableHash.hash($0.slotName) } ?? 0
  }

  /// The path by whose addresses members reach each other beside the VIP, so that its connections can be kept. Nil where it has none.
  func pathOfConnections(ofVIP name: String) -> Int? {
    if offPath[name] != nil { return 0 }
    return configuration.vips.first { $0.name == name }.flatMap { Self.pathOfConnections(of: $0, configuration) }
  }

  private static func offPath(_ configuration: ElectorConfiguration) -> [String: [NodeName: LinkAddresses]] {
    let vips = configuration.vips.filter { $0.announcement == .arp && !configuration.interfaces.contains($0.interface) }
    guard !vips.isEmpty, let known = configuration.otherAddresses else { return [:] }
    let networks = NetlinkConnection.ownNetworks()
    return vips.reduce(into: [:]) { all, vip in
      let own = networks[vip.interface] ?? []
      guard vip.keepsConnectionsWithoutHeartbeats(members: configuration.members, own: own) else { return }
      let members: [NodeName: LinkAddresses] = configuration.members.reduce(into: [:]) { members, member in
        guard let addresses = known[member.name] else { return }
        let v4 = addresses.first { address in address.family == .v4 && own.contains { $0.contains(address) } }
        guard v4 != nil || !vip.has(.v4) else { return }
        members[member.name] = LinkAddresses(v4: v4, v6: LinkAddresses(ofMember: member.address).v6)
      }
      if members[configuration.node] != nil, members.count > 1 { all[vip.name] = members }
    }
  }

  private static func pathOfConnections(of vip: VIPConfiguration, _ configuration: ElectorConfiguration) -> Int? {
    guard vip.announcement == .arp, let path = configuration.interfaces.firstIndex(of: vip.interface),
      path < Arrival.pathLimit,
      configuration.members.allSatisfy({ path < $0.addresses.count })
    else { return nil }
    return path
  }

  /// The link-local address by which this node is reached beside an IPv6 VIP, where members have IPv4 addresses; nil where it
  /// needs none.
  func linkAddress(beside vip: VIPConfiguration) -> IPAddress? {
    // The holder needs it before it knows the others' addresses on an interface without heartbeats.
    let path = configuration.interfaces.contains(vip.interface) ? Self.pathOfConnections(of: vip, configuration) : 0
    guard configuration.gateSlots?[vip.name] != nil, vip.has(.v6), let path, addresses[path].family == .v4
    else { return nil }
    return LinkAddresses(ofMember: addresses[path]).v6
  }

  /// A reload of `self` to `next`: what may change in place changes, what needs other sockets stays as it is and is named.
  func reloaded(to next: ElectorConfiguration) throws(PlanFault) -> (plan: ElectorPlan, kept: [String]) {
    var applied = next
    var kept: [String] = []
    if next.node != configuration.node {
      throw PlanFault("the node's own name cannot change while the agent is running")
    }
    if next.clusterName != configuration.clusterName { kept.append("cluster name") }
    func families(_ one: ElectorConfiguration) -> [IPAddress.Family] {
      one.members.first { $0.name == one.node }?.addresses.map(\.family) ?? []
    }
    guard families(next) == families(configuration) else {
      throw PlanFault(
        "changing the number of heartbeat interfaces or their address family (IPv4, IPv6) needs a restart of the agent")
    }
    if next.interfaces != configuration.interfaces { kept.append("interface") }
    if next.group != configuration.group { kept.append("group") }
    applied.clusterName = configuration.clusterName
    applied.interfaces = configuration.interfaces
    applied.group = configuration.group
    applied.otherAddresses = configuration.otherAddresses
    // The deadlines came with the first message, or never.
    if configuration.gateSlots == nil { applied.gateSlots = nil }
    return (try ElectorPlan(applied, hasTunnel: hasTunnel), kept)
  }

  /// For a change that cannot make the configuration invalid.
  static func varied(_ configuration: ElectorConfiguration, hasTunnel: Bool) -> ElectorPlan {
    do { return try ElectorPlan(configuration, hasTunnel: hasTunnel) } catch {
      preconditionFailure("a plan that was good: \(error)")
    }
  }

  func knowing(_ otherAddresses: [NodeName: [IPAddress]]) -> ElectorPlan {
    var changed = configuration
    changed.otherAddresses = otherAddresses
    return Self.varied(changed, hasTunnel: hasTunnel)
  }

  /// The same with other VIPs behind the kernel gate; nil if nothing changes.
  func gated(by slots: [String: Int]) -> ElectorPlan? {
    guard let present = configuration.gateSlots,
      (configuration.vips.map(\.name) + configuration.services.map(\.slotName)).contains(where: {
        present[$0] != slots[$0]
      })
    else { return nil }
    var changed = configuration
    changed.gateSlots = slots
    return Self.varied(changed, hasTunnel: hasTunnel)
  }
}

extension LinkAddresses {
  /// Of a member on the interface where its heartbeats have this address. One of IPv4 has a link-local IPv6 address that every
  /// member can work out from it, unique as it is: fe80::af10:c000:20b for 192.0.2.11. It has it while it holds an IPv6 VIP
  /// or keeps its connections.
  init(ofMember address: IPAddress) {
    guard let value = address.v4Value else {
      self.init(v4: nil, v6: address)
      return
    }
    self.init(v4: address, v6: IPAddress(v6High: 0xfe80 << 48, low: 0xaf10 << 32 | UInt64(value)))
  }
}

extension FailbackRule {
  fileprivate init(_ failback: Failback) {
    switch failback {
    case .never: self = .never
    case .atOnce: self = .atOnce
    case .after(let span): self = .after(span)
    }
  }
}
