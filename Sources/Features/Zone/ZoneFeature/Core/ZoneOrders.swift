// Operators' and servers' requests that change the register. The actor keeps one change from overwriting another.

internal import APIModel
internal import AgentKit
internal import Control
internal import Cryptography
internal import Intents
internal import Kernel
internal import Primitives
internal import Zone

actor ZoneOrders: AgentPart, ClusterReading {
  private static let longestInvitation = TimeSpan.seconds(366 * 86_400)

  nonisolated let core: ZoneCore

  init(_ core: ZoneCore) { self.core = core }

  nonisolated var cluster: Cluster { core.cluster }
  private var zone: ZoneKeeper { core.zone }

  nonisolated func start(_ agent: any RunningAgent) {
    core.zone.start { [drains = agent.drains] in await self.answer($1, of: $0, needsMajority: $2, drains) }
  }

  func invite(_ request: APIInviteRequest) async throws -> APIInviteAnswer {
    let valid = request.validMilliseconds ?? 3_600_000
    guard (1_000...Self.longestInvitation.milliseconds).contains(valid) else {
      throw Refusal(.invalid, "an invitation must be valid for between 1 second and 1 year")
    }
    let replaced: ServerRecord? = try request.replace.map { try self.core.servers([$0])[0] }
    let labels = try Self.checked(request.labels.isEmpty ? replaced?.labels.value ?? [] : request.labels)
    var part = RegisterPart()
    let time: ClusterTime = core.cluster.time
    // In a dispute any clock may be the right one, and its correction must not prolong the invitation.
    let earliest: TimeSpan = core.cluster.state.clockSkews.ahead(of: .now).values.reduce(.zero) { min($0, $1) }
    let now: Int64 = time.agreedUnixNanoseconds + (time.isDisputed ? earliest.nanoseconds : 0)
    // A round is a time, so a member that has missed a revocation still revokes above it.
    let round = zone.register.round
    part.round =
      request.revoke == true ? max(round + 1, Int(time.agreedUnixNanoseconds / 1_000_000_000)) : max(round, 1)
    let end = (now / 1_000_000 + valid + 999) / 1_000
    let invitation = Invitation(
      round: part.round, end: end,
      nonce: replaced.map { Invitation.nonce(replacing: $0.serial) } ?? Hexadecimal.text(SecureRandom.bytes(6)),
      labels: labels)
    var warnings = Self.words(await core.record(part)())
    guard end > time.strictUnixNanoseconds / 1_000_000_000 else {
      throw Refusal(
        .conflict,
        (request.revoke == true ? "earlier invitations are revoked, but " : "")
          + "a new invitation would have expired by the latest member's clock, which is "
          + "\(Elapsed.words(Double(time.strictUnixNanoseconds - now) / 1e6)) ahead (run NTP on every node, or raise --for)"
      )
    }
    if time.isDisputed {
      warnings.append(
        "the members' clocks differ, so the invitation expires sooner by that much (run NTP on every node)")
    }
    if time.lag >= ClusterTime.tolerance {
      warnings.append(
        "this member's clock is behind the last majority's, so the invitation counts from that later time "
          + "(if this clock is right, revoke the invitation after use)")
    }
    let ends = APITime(unixNanoseconds: end * 1_000_000_000)
    controls.record(
      "zone_invited", subject: labels.isEmpty ? "zone" : labels.joined(separator: ","),
      cause:
        "invitation valid until \(ends), created by \(request.by ?? "an operator")"
        + "\(request.revoke == true ? "; earlier invitations are revoked" : "")"
    )
    // This member is known to be up, so it comes first.
    let core = zone.plan.core.sorted { $0.name == plan.node && $1.name != plan.node }.map(\.endpoint)
    return APIInviteAnswer(
      core: core.map { $0.port == ZoneTerms.usualPort ? $0.address.description : $0.description },
      invitation: zone.plan.keys.token(for: invitation), ends: ends, warnings: warnings)
  }

  func label(_ order: APIZoneOrder) async throws -> APIZoneAnswer {
    guard !order.add.isEmpty || !order.remove.isEmpty else {
      throw Refusal(.invalid, "name a label to add or to remove")
    }
    var records = try core.servers(order.names)
    let before = Set(records.flatMap(\.labels.value))
    for index in records.indices {
      let labels = try Self.checked(records[index].labels.value.filter { !order.remove.contains($0) } + order.add)
      records[index].labels.set(labels, core.zoneStamp)
    }
    let forced: [String] = try admit(order, records) { $0.labelled.map { order.remove.contains($0.label) } ?? false }
    let missing = await core.record(RegisterPart(records: records))()
    let change = (order.add.map { "+\($0)" } + order.remove.map { "-\($0)" }).joined(separator: " ")
    controls.record(
      "zone_labelled", subject: order.names.shortList, cause: "\(change), by \(order.by ?? "an operator")")
    var warnings = order.remove.filter { !before.contains($0) }.map { "none of these servers had the label \($0)" }
    warnings += forced + emptiedPools(by: before) + Self.words(missing)
    if missing.contains(where: { $0.fault == nil }) {
      warnings.append(
        "if the labels of these servers are also changed on an unreachable member, this change may be overwritten")
    }
    return APIZoneAnswer(names: records.map(\.name.text), warnings: warnings)
  }

  func forget(_ order: APIZoneOrder, isExpiry: Bool = false) async throws -> APIZoneAnswer {
    let (desk, now): (ZoneDesk, Instant) = (zone.desk, Clock.monotonic)
    let removed: Set<NodeName> = Set(
      desk.register.kept.values.map(\.name) + desk.lockedOut(now: now).values.map(\.name)
    )
    .filter { order.names.contains($0.text) && desk.register[$0] == nil }
    let others: [String] = order.names.filter { name in !removed.contains { $0.text == name } }
    let records: [ServerRecord] = others.isEmpty && !removed.isEmpty ? [] : try core.servers(others)
    let names: [NodeName] = (records.map(\.name) + removed).sorted()
    let forced: [String] = try admit(order, records) { $0.labelled != nil }
    let ends: RegisterPart =
      isExpiry
      ? zone.desk.expiring(records.map(\.name), unixNow: cluster.time.agreedUnixNanoseconds)
      : zone.desk.revoking(names, now: now, unixNow: Clock.unixNanoseconds)
    let kept = try await keepOutOfPools(names)
    let missing = await core.record(ends)()
    if let by = order.by { controls.record("zone_forgotten", subject: order.names.shortList, cause: "by \(by)") }
    try await core.endOrders(of: names)
    return APIZoneAnswer(
      names: names.map(\.text),
      warnings: forced + kept + emptiedPools(by: Set(records.flatMap(\.labels.value))) + Self.words(missing))
  }

  /// The preflight for servers that leave these pools. Returns warnings.
  private func admit(_ order: APIZoneOrder, _ servers: [ServerRecord], leaving: (PoolConfiguration) -> Bool) throws
    -> [String]
  {
    var forecast: Forecast = Forecast(core.drainView)
    let names: Set<NodeName?> = Set(servers.map(\.name))
    forecast.takeOut { leaving($0) && names.contains($1.member) }
    return try RiskJudge(.order, isForced: order.force == true).judge(forecast.risks)
  }

  /// Warnings about the pools of these labels whose remaining servers are all drained or down.
  private func emptiedPools(by labels: Set<String>) -> [String] {
    let (servers, checked) = (zone.register.servers, controls.view.balancer?.pools ?? [])
    return (plan.balancer?.pools ?? []).filter { pool in
      guard let label = pool.labelled?.label, labels.contains(label), pool.labelled?.members == nil else {
        return false
      }
      let down = Set((checked.first { $0.name == pool.name }?.servers ?? []).filter { $0.state == .down }.map(\.name))
      return !servers.contains {
        $0.drain.value == nil && $0.labels.value.contains(label) && !down.contains($0.name.text)
      }
    }.map {
      "pool \($0.name) has no server left for its clients"
    }
  }

  /// A drain ends with its server's record. Pools that name the machine's address must not send it clients again. Returns warnings.
  private func keepOutOfPools(_ names: [NodeName]) async throws -> [String] {
    let entries = core.writtenEntries(of: Set(names).intersection(zone.state.drains.keys))
    guard !entries.isEmpty else { return [] }
    let intents = try await cluster.overrides.update { [author = plan.node] intents in
      for entry in entries { try intents.setServer(.maint, entry.server, of: entry.pool, author: author) }
    }
    _ = await cluster.overrides.spread(intents.part(of: try entries.map { try .server($0.server, of: $0.pool) }))
    return entries.map { entry in
      let name = "\(entry.pool)/\(entry.server)"
      controls.record(
        "server_ordered", subject: name, cause: "set to maint, because its machine left the zone while drained")
      return
        "\(name) is listed in the configuration file, and stays out of its pool "
        + "until you run `afloat server \(name) ready`"
    }
  }

  /// `serial` is proved, and nothing else in the request names a node.
  private func answer(_ request: ServerRequest, of serial: Serial, needsMajority: Bool, _ drains: any DrainControl)
    async -> CoreAnswer
  {
    if needsMajority, core.isolation != nil { return .isolated }
    do {
      let register = zone.register
      guard register.counts(serial), let record = register.records[serial] else {
        throw Refusal(.notFound, Dismissal.unknown.description)
      }
      let name = record.name
      switch request {
      case .drain(var request):
        guard request.node == nil, request.force != true else {
          throw Refusal(
            .conflict,
            "a server can only drain itself, without --force (to force a drain or drain another node, run this on a core member)"
          )
        }
        request.node = name.text
        request.by = Self.user(request.by)
        do { return .drained(answer: try await drains.drain(request, from: name)) } catch  where request.leaving == true
        {
          core.queueLeave(of: name)
          throw error
        }
      case .undrain(let by):
        var answer = try await drains.undrain(APIUndrainRequest(node: name.text, by: Self.user(by)), from: name)
        if core.isolation != nil {
          let unheard = core.unheardMembers.map(\.name.text).shortList
          answer.unwritten.append(
            "warning: \(plan.node) cannot reach \(unheard), which may still treat \(name) as drained")
        }
        return .undrained(answer: answer)
      case .leave:
        do {
          let warnings = try await forget(APIZoneOrder(names: [name.text])).warnings
          return .left(warnings: warnings.isEmpty ? nil : warnings)
        } catch let refusal as Refusal where refusal.body.override != nil {
          throw Refusal(
            .conflict, refusal.cause, advice: "to override that, run afloat forget \(name) --force on a core member")
        }
      case .show:
        return .shown(
          server: core.zoneView(only: name).rows([record])[0], drain: core.drainView.drains(only: name).first)
      }
    } catch {
      // A drain that waits for its turn may be the first to notice a partition.
      if case .drain = request, needsMajority, core.isolation != nil { return .isolated }
      return .refused(
        status: (error as? Refusal)?.status ?? 503, words: "\(error)", override: (error as? Refusal)?.body.override)
    }
  }

  /// A server's word on its user cannot name another node.
  private static func user(_ claimed: String?) -> String {
    let text = ServerMessage.printable(claimed ?? "", limit: 64).filter { $0 != "@" }
    return text.isEmpty ? "an operator" : text
  }

  private static func checked(_ labels: [String]) throws -> [String] {
    let labels = Set(labels).sorted()
    if let bad = labels.first(where: { !NodeName.isValid($0) }) {
      throw Refusal(
        .invalid, "\"\(bad)\" cannot be a label (1 to 63 letters, digits and - _ . are allowed, as in app or rack-4)")
    }
    guard !labels.contains(ZoneTerms.coreLabel) else {
      throw Refusal(.invalid, "the label \(ZoneTerms.coreLabel) is reserved for the members in cluster.members")
    }
    guard labels.count <= ServerRecord.maximumLabelCount,
      labels.joined().utf8.count <= ServerRecord.maximumLabelByteCount
    else {
      throw Refusal(
        .invalid,
        "a server can have at most \(ServerRecord.maximumLabelCount) labels, "
          + "with a combined length of at most \(ServerRecord.maximumLabelByteCount) characters"
      )
    }
    return labels
  }

  private static func words(_ missing: [Unconfirmed]) -> [String] {
    missing.map { one in
      one.fault.map { "\(one.node) could not save to disk, and has the change in memory only: \($0)" }
        ?? "\(one.node) is unreachable, and gets the change when it reconnects"
    }
  }
}
