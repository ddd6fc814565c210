// A core member's share in the zone: the register that all members keep alike, and its part in pools and in the status.

internal import APIModel
internal import AgentKit
internal import Control
internal import Drains
internal import Kernel
internal import Primitives
internal import Settings
internal import Synchronization
internal import Zone

final class ZoneCore: AgentPart, ServerRegistry, ClusterReading {
  enum Message: Codable {
    /// A part of the register of servers, to be merged.
    case zone(RegisterPart)
    /// Each report concerns the drain of the one server in its `draining`.
    case serverReports([NodeReport])
    /// Repeated while the sender has given up on every server.
    case noServerHeard
    /// `max_draining` has just refused this server's leave.
    case leaveWaits(NodeName)
  }

  enum Command: Codable, Sendable {
    /// Merge this and put it on the disk.
    case recordZone(RegisterPart)
  }

  private static let deafnessInterval = TimeSpan.seconds(2)

  let cluster: Cluster
  let zone: ZoneKeeper
  let serverReports = Mutex(ServerReports())
  /// The servers that wait to leave, each until its next request is overdue.
  let leavers: Mutex<[NodeName: Instant]> = Mutex([:])
  private let deafUntil = Mutex<[NodeName: Instant]>([:])
  private let nextDeafnessCheck = Mutex(Clock.monotonic)
  private let wasDeaf = Atomic(false)
  private let repairs = Mutex(RepairSchedule())
  /// A member that reaches no majority admits servers after this time.
  private let catchUpDeadline = Clock.monotonic + .seconds(10)

  init(_ cluster: Cluster, store: ZoneStore) throws {
    let (peers, controls) = (cluster.peers, cluster.controls)
    let ports = ZoneKeeper.Ports(
      spread: { peers.send(Message.zone($0), to: nil) }, record: { controls.record($0, subject: $1, cause: $2) },
      registerChanged: cluster.refillPools, time: { cluster.time },
      clearOrders: { try? await Self.clearOrders(of: [$0], cluster) })
    zone = ZoneKeeper(ZonePlan(cluster.plan), store: store, wake: try WakeUp(), ports)
    self.cluster = cluster
  }

  var drainView: DrainView { DrainView(cluster, registry: self) }

  var zoneStamp: WriteStamp { WriteStamp(time: Clock.unixNanoseconds, author: plan.node) }

  /// `only`: the view is for this server's row alone.
  func zoneView(only: NodeName? = nil) -> ZoneView {
    let drained = zone.state.drains.keys.filter { $0 == only ?? $0 && drainView.progress(of: $0).blockers.isEmpty }
    return ZoneView(
      desk: zone.desk, keyID: zone.plan.keys.ids[0], drained: Set(drained), pools: plan.balancer?.pools ?? [],
      status: controls.view.balancer,
      now: Clock.monotonic, unixNow: cluster.time.strictUnixNanoseconds)
  }

  /// Servers with only a kept key are among them.
  func servers(_ names: [String]) throws -> [ServerRecord] {
    guard !names.isEmpty else { throw Refusal(.invalid, "name at least one server") }
    let register = zone.register
    return try Set(names).sorted().map { name in
      if let record = NodeName(name).flatMap(register.knownRecord) { return record }
      guard plan.cluster.members.contains(where: { $0.name.text == name }) else {
        throw Refusal(.notFound, "there is no server \(name) (run `afloat members --all` to list the servers)")
      }
      throw Refusal(
        .conflict,
        "\(name) is a core member, and this command is only for joined servers "
          + "(edit cluster.members to change the members)")
    }
  }

  // MARK: Pools

  var revision: UInt64 { zone.state.revision }
  /// The first invitation starts round 1, and revokes nothing.
  var invitationRound: Int { max(1, zone.register.round) }
  var hasServers: Bool { zone.register.count > 0 }

  func fill(_ pools: [PoolConfiguration], _ cluster: ElectorConfiguration?, inUse: [LabelledPool: Set<String>])
    -> [PoolConfiguration]
  { ZonePools.fill(pools, from: zone.register, cluster, inUse: inUse) }

  func hasLeavers(in pools: [PoolConfiguration]) -> Bool { ZonePools.haveLeavers(pools, zone.register) }

  func orders(besides given: [ServerOrder], pools: [PoolConfiguration]) -> [ServerOrder] {
    ZonePools.orders(besides: given, pools: pools, zone.state)
  }

  // MARK: Between core members

  /// The part is in force here on return. The result spreads it, and returns the members that do not have it on their disk.
  func record(_ part: RegisterPart) -> @Sendable () async -> [Unconfirmed] {
    zone.merge(part)
    return { [self] in
      await cluster.steps.perform()
      var pieces = part.pieces
      let last = pieces.removeLast()
      for piece in pieces { peers.send(Message.zone(piece), to: nil) }
      async let fault = zone.write()
      let missing = await peers.spread(Command.recordZone(last))
      return await (fault.map { [Unconfirmed(node: plan.node, fault: $0)] } ?? []) + missing
    }
  }

  func send(_ part: RegisterPart, to peer: NodeName) {
    guard !part.isEmpty else { return }
    for piece in part.pieces { peers.send(Message.zone(piece), to: peer) }
  }

  func receive(_ event: PeerEvent) {
    let peer = event.peer
    switch event.kind {
    case .connected: repairs.withLock { $0.connected(peer) }
    case .report(let report):
      guard let digest = report.zoneDigest else { return }
      let register = zone.register
      if repairs.withLock({ $0.isDue(peer, digest: digest, own: register.digest, now: Clock.monotonic) }) {
        send(register.whole, to: peer)
      }
    case .message:
      switch event.message(Message.self) {
      case .zone(let part): zone.merge(part)
      case .serverReports(let reports): receive(serverReports: reports, from: peer)
      case .leaveWaits(let name): noteLeaver(name)
      case .noServerHeard:
        // Otherwise the servers are down, and their return must not look like the peer's fault.
        let desk = zone.desk
        guard desk.register.servers.contains(where: { desk.roster[$0.serial]?.contact == .heard }) else { return }
        deafUntil.withLock { $0[peer] = Clock.monotonic + Self.deafnessInterval * 2 }
      case nil: break
      }
    case .command:
      guard case (.recordZone(let part), let reply)? = event.command(Command.self) else { return }
      zone.merge(part)
      reply.send(after: { [self] in
        await cluster.steps.perform()
        return await zone.write().map { .refusal(Refusal(.notStored, $0)) } ?? .recorded(digest: zone.register.digest)
      })
    case .disconnected: deafUntil.withLock { $0[peer] = nil }
    }
  }

  // MARK: The life cycle

  func stop() async { await zone.stop() }
  func follow(_ plan: SupervisorPlan) { zone.take(ZonePlan(self.plan)) }

  func step(_ step: inout ClusterStep) {
    let digest = zone.register.digest
    step.report.zoneDigest = digest
    tellOfDeafness(now: step.now)
    guard zone.isCatchingUp.load(ordering: .relaxed) else { return }
    let others = freshReports.filter { $0.key != plan.node }
    let isAgreed =
      voterSet.hasMajority { $0 == plan.node || others[$0] != nil }
      && others.values.allSatisfy { $0.zoneDigest ?? digest == digest }
    if isAgreed || step.now >= catchUpDeadline { zone.isCatchingUp.store(false, ordering: .relaxed) }
  }

  private func tellOfDeafness(now: Instant) {
    guard nextDeafnessCheck.withLock({ now >= $0 }), hasServers else { return }
    nextDeafnessCheck.withLock { $0 = now + Self.deafnessInterval }
    let desk = zone.desk
    let isDeaf = desk.roster.silent.count == desk.register.count
    if wasDeaf.exchange(isDeaf, ordering: .relaxed), isDeaf { peers.send(Message.noServerHeard, to: nil) }
  }

  func prepare(_ reload: inout Reload) throws -> PreparedReload? {
    // Servers store the port that they are told, and would not find back from one where nobody listens.
    if let port = reload.configuration.cluster?.zonePort, port != plan.zonePort, let own = zone.plan.endpoint?.address {
      try ListeningSocket.checkIsFree(Endpoint(address: own, port: port))
    }
    if let elector = reload.plan.elector, let warning = zone.lockOut(by: elector) { reload.warnings.append(warning) }
    return nil
  }

  func contribute(to sources: inout APISources) {
    sources.warn(.zoneWarning, .zone, zone.warnings)
    guard hasServers else { return }
    let summary = zoneView().summary
    sources.shown.zone = summary
    sources.conditions += missedRuns
    for member in deafUntil.withLock({ $0 }).filter({ $0.value > Clock.monotonic }).keys.sorted() {
      sources.conditions.append(
        Condition(
          .hostProblem, .node(member.text), "no joined server reaches \(member)",
          remedy: "open TCP port \(zone.plan.endpoint?.port ?? ZoneTerms.usualPort) on \(member)"))
    }
    guard summary.silent > 0 else { return }
    let names = summary.someSilent.map(\.name)
    let list = (names + (summary.silent > names.count ? ["…"] : [])).joined(separator: ", ")
    sources.conditions.append(
      Condition(
        .serversUnreachable, .zone,
        "\(summary.silent) of \(summary.total) servers \(summary.silent == 1 ? "is" : "are") unreachable: \(list)",
        nodes: names))
  }
}
