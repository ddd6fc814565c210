// Finds lasting faults of the network in the matrix of links and in the members' reports, so that every node names the same ones.

package import Control
package import Findings
internal import Fitness
package import Primitives

package struct NetworkBook: Sendable {
  /// A large cluster renews its matrix every five seconds, and one picture alone may show a stall or a start.
  package static let patience = TimeSpan.seconds(6)
  /// Further broken links are only counted.
  static let maximumNamedCount = 3
  /// A VIP's port that has been closed for longer is taken to admit only certain clients.
  private static let reachedLifetime = TimeSpan.seconds(3_600)

  /// For the log.
  package struct Event: Equatable, Sendable {
    package let kind: String
    package let subject: String
    package let cause: String
  }

  private struct Way: Hashable {
    var from: NodeName
    var to: NodeName
  }

  private struct Gap: Hashable {
    var member: NodeName
    var cause: String
  }

  package private(set) var faults = NetworkFaults()
  /// By member: the ports that are closed at its own address, and whose clients have failed there too. That proof lasts while the
  /// probes fail, or a failback would repeat the outage.
  package private(set) var closedPorts: [NodeName: Set<UInt16>] = [:]
  /// By member: the ports that the last round has reached.
  private(set) var openPorts: [NodeName: Set<UInt16>] = [:]
  /// By member: see `ServingState.gap`.
  private(set) var gaps: [NodeName: String] = [:]
  private(set) var ports: DroppedPorts = DroppedPorts()
  private var failedProbes: Set<ListenerProbe> = []
  private var brokenSince: [Way: Instant] = [:]
  private var unicastSince: [Way: Instant] = [:]
  private var closedSince: [ListenerProbe: Instant] = [:]
  private var unresolvedSince: [ListenerProbe: Instant] = [:]
  private var gapSince: [Gap: Instant] = [:]
  private var reachedAt: [Endpoint: Instant] = [:]
  private var deadSince: [NetworkFaults.DeadPool: Instant] = [:]

  package init() {}

  /// Returns an event for the first fault of a kind, and for the end of the last.
  /// - Parameters:
  ///   - alike: the members with this node's file.
  ///   - unused: the VIPs' ports that no client uses.
  ///   - own: this node, and whether it has lost all other members.
  package mutating func note(
    _ links: [LinkStatus], sights: [NodeName: NetworkSights], alike: Set<NodeName> = [], unused: Set<VIPPort> = [],
    own: (node: NodeName, isAlone: Bool)? = nil, now: Instant
  ) -> [Event] {
    let before = faults
    let broken = links.filter { !$0.isHeard }.map { Way(from: $0.other, to: $0.hearer) }
    let unicast = sights.flatMap { node, seen in seen.unicastOnly.map { Way(from: $0, to: node) } }
    faults.links = Self.words(broken: Self.lasting(broken, &brokenSince, now), among: links)
    faults.multicast = Self.words(unicast: Self.lasting(unicast, &unicastSince, now))
    faults.claims = sights.values.reduce(into: [:]) { $0.merge($1.claims) { min($0, $1) } }
    faults.fallbacks = sights.filter { $0.value.isFallback == true }.keys.sorted()
    let dead = sights.flatMap { node, seen in
      (seen.deadPools ?? []).map { NetworkFaults.DeadPool(name: $0, holder: node) }
    }
    faults.deadPools = Self.lasting(dead, &deadSince, now)
    faults.livePools = sights.compactMapValues { $0.serving?.livePools }
    let probes = sights.values.flatMap(\.probes).filter {
      $0.isOpen || sights[$0.member]?.unprobedPorts?.contains($0.port) != true
    }
    openPorts = [:]
    for probe in probes where probe.isOpen {
      openPorts[probe.member, default: []].insert(probe.port)
      if let vip = probe.vip { reachedAt[Endpoint(address: vip, port: probe.port)] = now }
    }
    reachedAt = reachedAt.filter { now - $0.value < Self.reachedLifetime }
    let closed = ListenerProbe.closed(among: probes, reached: Set(reachedAt.keys))
    let lasting: Set<ListenerProbe> = Self.lasting(closed, &closedSince, now).filter {
      sights[$0.member]?.overruledPorts?.contains($0.port) != true
    }
    forgetPorts(clearedBy: probes, closed: closed)
    for (member, seen) in sights { closedPorts[member]?.subtract(seen.unprobedPorts ?? []) }
    for probe in lasting
    where probe.vip == nil && (sights[probe.member]?.failingClients ?? sights[probe.member]?.doubtfulClients) != nil {
      closedPorts[probe.member, default: []].insert(probe.port)
    }
    ports.note(sights, alike: alike, unused: unused, now: now)
    if let own { ports.noteOwn(sights[own.node], of: own.node, isAlone: own.isAlone, now: now) }
    failedProbes = lasting
    noteEvidence(sights)
    noteUnresolved(probes, now: now)
    let told = sights.compactMap { member, seen in seen.serving?.gap.map { Gap(member: member, cause: $0) } }
    gaps = Self.lasting(told, &gapSince, now).reduce(into: [:]) { $0[$1.member] = $1.cause }
    defer { faults.doubts = faults.doubts.filter { faults.closedPorts[$0.key] == nil } }
    for (member, cause) in gaps {
      faults.closedPorts[member] = "\(member) cannot serve clients: \(cause)"
      faults.unproven.remove(member)
    }
    return Self.change("listeners", before.closedPorts.values.min(), faults.closedPorts.values.min())
      + Self.change("links", before.links.first?.message, faults.links.first?.message)
      + Self.change("multicast", before.multicast, faults.multicast)
  }

  /// Names each member's gravest evidence, and the most specific cause of that gravity or a lower one.
  private mutating func noteEvidence(_ sights: [NodeName: NetworkSights]) {
    let probed: [NodeName: String] = Self.causes(failedProbes)
    (faults.closedPorts, faults.doubts, faults.unproven) = ([:], [:], [])
    faults.blockedPorts = Dictionary(grouping: failedProbes, by: \.member).mapValues { Set($0.map(\.port)) }
    for (member, drops) in ports.drops { faults.blockedPorts[member, default: []].formUnion(drops.map(\.port.number)) }
    for member in Set(sights.keys).union(probed.keys) {
      let proven: Set<UInt16> = closedPorts[member] ?? []
      let found: [(evidence: Evidence, cause: String?)] = [
        (.droppedPort, ports.drops[member]?.dropCause), (.loss, sights[member]?.failingClients),
        (.smallLoss, sights[member]?.doubtfulClients ?? (proven.isEmpty ? nil : ListenerProbe.cause(proven))),
        (.failedProbe, probed[member]), (.droppedUnusedPort, ports.unusedDrops[member]?.dropCause),
      ].filter { $0.1 != nil }
      // The verdict lowers `critical` for a member that holds no VIP.
      let status: Evidence.Status? = found.map { $0.evidence.authority(in: Evidence.Situation(isHolder: true)).status }
        .max()
      guard let status, let cause = found.first?.cause else { continue }
      if status == .warning {
        faults.doubts[member] = cause
      } else {
        faults.closedPorts[member] = "\(member) cannot serve clients: \(cause) (run afloat doctor on that node)"
        if status == .degraded { faults.unproven.insert(member) }
      }
    }
  }

  /// A cloud's network ignores the VIP on every member alike, so this moves nothing.
  private mutating func noteUnresolved(_ probes: [ListenerProbe], now: Instant) {
    let resolved: Set<IPAddress?> = Set(probes.filter { $0.isUnresolved != true }.map(\.vip))
    let lasting: Set<ListenerProbe> = Self.lasting(probes.filter { !resolved.contains($0.vip) }, &unresolvedSince, now)
    for (holder, found) in Dictionary(grouping: lasting, by: \.member) {
      guard let vip: IPAddress = found.compactMap(\.vip).min() else { continue }
      faults.closedPorts[holder] =
        "\(holder) cannot serve clients: its peers get no ARP response for \(vip) (in a cloud, give the VIP `reach`)"
      faults.unproven.remove(holder)
    }
  }

  /// The rows of the table of evidence that come from rules and probes.
  func hints(about member: NodeName) -> Set<Evidence> {
    var rows: Set<Evidence> = Set(
      (ports.drops[member] ?? []).map { $0.port.isUDP ? .droppedUnwatchedPort : .droppedPort })
    if ports.unusedDrops[member] != nil { rows.insert(.droppedUnusedPort) }
    if failedProbes.contains(where: { $0.member == member }) { rows.insert(.failedProbe) }
    return rows
  }

  /// Closed ports, also if they have not lasted yet.
  var suspectedProbes: [ListenerProbe] { Array(closedSince.keys) }

  var suspicions: [NodeName: String] { ports.suspectedDrops.mapValues(\.dropCause) }

  /// Any witness is against these ports, although perhaps not for long yet.
  func suspectedPorts(of member: NodeName) -> Set<UInt16> {
    Set(suspectedProbes.filter { $0.member == member }.map(\.port)).union(
      ports.suspectedDrops[member]?.map(\.port.number) ?? [])
  }

  private static func causes(_ probes: Set<ListenerProbe>) -> [NodeName: String] {
    Dictionary(grouping: probes, by: \.member).mapValues { ListenerProbe.cause(Set($0.map(\.port))) }
  }

  /// A round without probes, as during a reload, proves nothing, and a failback would follow it.
  private mutating func forgetPorts(clearedBy probes: [ListenerProbe], closed: [ListenerProbe]) {
    for probe in probes where probe.vip == nil && closedPorts[probe.member] != nil && !closed.contains(probe) {
      if probe.isOpen || probes.contains(where: { $0.port == probe.port && $0.member != probe.member }) {
        closedPorts[probe.member]?.remove(probe.port)
      }
    }
  }

  private static func lasting<Fault>(_ faults: [Fault], _ since: inout [Fault: Instant], _ now: Instant) -> Set<Fault> {
    since = Dictionary(faults.map { ($0, since[$0] ?? now) }, uniquingKeysWith: { $1 })
    return Set(since.filter { now - $0.value >= patience }.keys)
  }

  private static func change(_ subject: String, _ before: String?, _ after: String?) -> [Event] {
    guard (before == nil) != (after == nil) else { return [] }
    let kind = after == nil ? "network_mended" : "network_fault"
    return [Event(kind: kind, subject: subject, cause: after ?? "the problem has cleared")]
  }

  private static func words(broken: Set<Way>, among known: [LinkStatus]) -> [NetworkFaults.BrokenLink] {
    func isMutual(_ way: Way) -> Bool { broken.contains(Way(from: way.to, to: way.from)) }
    let links = broken.filter { !isMutual($0) || $0.from < $0.to }.sorted { ($0.to, $0.from) < ($1.to, $1.from) }
    func message(_ way: Way) -> String {
      if isMutual(way) {
        return "\(way.from) and \(way.to) receive no heartbeats from each other: check their firewalls and the switch"
      }
      let worksBack = known.contains { $0.hearer == way.from && $0.other == way.to && $0.isHeard }
      let kind = worksBack ? "a one-way link" : "a one-way or cut link"
      return "\(way.to) receives no heartbeats from \(way.from), \(kind): check \(way.to)'s firewall and the switch"
    }
    let named = links.prefix(maximumNamedCount).map { NetworkFaults.BrokenLink(message($0), nodes: [$0.from, $0.to]) }
    return links.count > named.count ? named + [.init("\(links.count) links are broken in total")] : named
  }

  private static func words(unicast: Set<Way>) -> String? {
    guard !unicast.isEmpty else { return nil }
    let senders = Set(unicast.map(\.from.text)).sorted().shortList
    let hearers = Set(unicast.map(\.to.text)).sorted().shortList
    let place = senders == hearers ? "between \(senders)" : "from \(senders) to \(hearers)"
    return "multicast is blocked \(place): heartbeats go by unicast instead; "
      + "check the firewalls and the switch's IGMP snooping, or set cluster.transport to unicast"
  }
}
