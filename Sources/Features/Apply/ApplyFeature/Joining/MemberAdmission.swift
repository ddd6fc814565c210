// Issues invitations for members, and admits the machines that show them, one at a time. Invitations live in this agent's memory.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Intents
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization

final class MemberAdmission: AgentPart, ChannelGuests, ClusterReading {
  private struct Open {
    let invitation: MemberInvitation
    let until: Instant
    let role: MemberConfiguration.Role
    let by: String?
    let round: Int?
    /// The invitation ends with this key of the cluster, because a removed member may know it.
    let key: [UInt8]
    /// Only this machine may use the invitation again.
    var usedBy: MemberConfiguration?
    /// The cluster has listed that machine, so its absence means a removal.
    var hasAdmitted = false
  }

  private static let lifetime = TimeSpan.seconds(600)
  /// A further invitation ends the oldest, and a further waiting guest is closed.
  private static let maximumCount = 64
  private static let responseTime = TimeSpan.seconds(15)

  private let orders: ApplyOrders
  private let open = Mutex<[Open]>([])
  private let guests = AsyncStream.makeStream(of: ChannelGuest.self, bufferingPolicy: .bufferingOldest(maximumCount))
  /// See `SupervisorPlan.earlierDefaults`.
  private let earlierDefaults: Mutex<[String]>

  init(_ orders: ApplyOrders, earlierDefaults: [String]) {
    self.orders = orders
    self.earlierDefaults = Mutex(earlierDefaults)
  }

  func follow(_ plan: SupervisorPlan) { earlierDefaults.withLock { $0 = plan.earlierDefaults } }

  var cluster: Cluster { orders.cluster }

  func invite(_ request: APIMemberInviteRequest, _ agent: any RunningAgent) async throws -> APIInviteAnswer {
    _ = try await orders.signingKeys()
    let role: MemberConfiguration.Role = request.witness == true ? .witness : .voter
    if role == .voter, let kept = earlierDefaults.withLock({ $0.first }) {
      throw Refusal(.conflict, "a new member would treat clients differently, because \(kept)")
    }
    let one = Open(
      invitation: MemberInvitation(), until: Clock.monotonic + Self.lifetime, role: role, by: request.by,
      round: round(agent), key: plan.cluster.keys[0])
    open.withLock { $0 = ($0.filter { Clock.monotonic < $0.until } + [one]).suffix(Self.maximumCount) }
    let ends = APITime(unixNanoseconds: Clock.unixNanoseconds + Self.lifetime.nanoseconds)
    controls.record(
      "member_invited", subject: role.rawValue,
      cause: "invitation valid until \(ends), created by \(request.by ?? "an operator")")
    guard let link = plan.link else { preconditionFailure("a member has a channel") }
    let isUsual = link.port == Endpoint.heartbeats(of: .v4).port
    return APIInviteAnswer(
      core: [isUsual ? "\(link.address)" : "\(Endpoint(address: link.address, port: link.port))"],
      invitation: one.invitation.token, ends: ends, warnings: [])
  }

  private func round(_ agent: any RunningAgent) -> Int? {
    agent.parts.first(offering: (any ServerRegistry).self)?.invitationRound
  }

  private func refuseIfRevoked(_ one: Open, _ agent: any RunningAgent) throws {
    guard one.round != round(agent) || !plan.cluster.keys.contains(one.key) else { return }
    throw Refusal(.conflict, "the invitation was revoked", advice: "create a new one with afloat invite --member")
  }

  // MARK: The channel's guests

  func start(_ agent: any RunningAgent) { peers.link.admit(self) }
  func expects(_ address: IPAddress) -> Bool { open.withLock { $0.contains { Clock.monotonic < $0.until } } }
  func key(for identity: [UInt8]) -> [UInt8]? { find(identity)?.invitation.key }
  func welcome(_ guest: ChannelGuest) { guests.continuation.yield(guest) }

  private func find(_ identity: [UInt8]) -> Open? {
    open.withLock { $0.first { Clock.monotonic < $0.until && $0.invitation.identity.utf8.elementsEqual(identity) } }
  }

  private func update(_ one: Open, _ change: (inout Open) -> Void) {
    open.withLock { all in
      if let index = all.firstIndex(where: { $0.invitation.identity == one.invitation.identity }) {
        change(&all[index])
      }
    }
  }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown {
      for await guest in self.guests.stream {
        let line = GuestLine(guest.connection)
        do { try await self.admit(line, guest.identity, agent) } catch {
          let refusal = error as? Refusal
          let lines = ["\(error)"] + (refusal?.body.lines ?? []).fittingFrame
          try? line.send(
            .refused(message: lines.joined(separator: "\n  "), isFinal: refusal?.kind ?? .unavailable != .unavailable))
        }
        // The machine closes once it has everything.
        _ = try? await self.next(line)
      }
    }
  }

  private func next(_ line: GuestLine) async throws -> GuestFrame {
    let deadline = Clock.monotonic + Self.responseTime
    while Clock.monotonic < deadline {
      if let frame = try line.poll() { return frame }
      try await GuestLine.pause()
    }
    throw Refusal(.unavailable, "the joining machine does not respond")
  }

  // MARK: A join

  private func admit(_ line: GuestLine, _ identity: [UInt8], _ agent: any RunningAgent) async throws {
    guard case .hello(let name, let networks, let level) = try await next(line), let one = find(identity) else {
      throw Refusal(.conflict, "the invitation has expired", advice: "create a new one with afloat invite --member")
    }
    try refuseIfRevoked(one, agent)
    let paths = try paths(to: line.connection.address, networks)
    let member = MemberConfiguration(name: name, addresses: paths.map(\.address), role: one.role)
    if let first = one.usedBy, first != member {
      throw Refusal(
        .conflict, "\(first.name) has already used this invitation",
        advice: "run afloat invite --member once for each machine"
      )
    }
    if one.hasAdmitted, !plan.cluster.members.contains(where: { $0.name == name }) {
      throw Refusal(
        .conflict, "\(name) was removed after it used this invitation",
        advice: "create a new one with afloat invite --member"
      )
    }
    // The members would shut that server out.
    if !plan.cluster.members.contains(where: { $0.name == name }),
      agent.parts.first(offering: (any ServerRegistry).self)?.isServer(name) == true
    {
      throw Refusal(
        .conflict, "the cluster already has a server called \(name)",
        advice: "give this machine another host name with hostnamectl set-hostname, and join again; "
          + "only if that server is gone for good, run afloat forget \(name) instead")
    }
    var draft = try await orders.draft(adding: member, interfaces: paths.map(\.interface), by: one.by, agent)
    draft.joining = [name: level ?? .floor]
    let (configuration, directory) = (try orders.parse(draft.main.bytes), orders.place.directory)
    let named = configuration.namedFiles(in: draft.main.bytes, file: directory.file)
    let ofHolders =
      one.role == .voter ? configuration.servedDirectories + configuration.vips.compactMap(\.onChange) : []
    let needed = configuration.errorPagePaths + configuration.checkScripts.map(\.path) + ofHolders
    var secrets = named.secrets.union(named.certificates)
    if one.role == .witness, level ?? .floor >= .numbered {
      secrets.formIntersection(configuration.filesOfWitness(file: directory.file).paths)
    }
    let unsent = secrets.union(needed).filter {
      Files.exists($0) && directory.name(of: $0).flatMap(directory.path) == nil
    }
    let endpoints = member.addresses.map { Endpoint(address: $0, port: plan.cluster.group.port) }
    let databases = one.role == .voter ? NeededDatabase.all(in: configuration, text: draft.main.bytes) : []
    try line.send(
      .offer(
        binds: configuration.listeners.flatMap(\.bind), files: unsent.sorted().fittingFrame, endpoints: endpoints,
        databases: databases))
    try await awaitReady(line, probing: endpoints)
    try refuseIfRevoked(one, agent)
    try await endDrain(ofNewMember: name)
    update(one) { $0.usedBy = member }
    // The newcomer's elector must not start before the running members list it.
    let answer = try await orders.submit(draft, agent)
    guard [.applied, .unchanged].contains(answer.outcome), let version = orders.place.store.entries.last?.version else {
      throw Refusal(.unavailable, answer.message, lines: answer.problems)
    }
    update(one) { $0.hasAdmitted = true }
    for index in 0..<BundleStore.Piece.maximumCount {
      guard let piece = orders.place.store.piece(index, of: version.content) else { break }
      try line.send(.piece(piece))
      if piece.isLast { break }
    }
    let key =
      one.role == .witness
      ? nil : try Files.read("\(orders.place.directory.root)/\(Bundle.privateKeyName)", limit: 4_096)
    try line.send(
      .welcome(
        version: version, applyKey: key.map { Bundle.File(bytes: $0, mode: 0o600) },
        formerMembers: orders.place.former.all))
    controls.record(
      "member_joined", subject: name.text, cause: "at \(member.address), invited by \(one.by ?? "an operator")")
  }

  private func awaitReady(_ line: GuestLine, probing endpoints: [Endpoint]) async throws {
    var frame = try await next(line)
    if case .listening = frame {
      try line.send(.probed(hasConnected: try await ReachTest.probe(endpoints, from: ownAddresses)))
      frame = try await next(line)
    }
    guard case .ready = frame else { throw Refusal(.conflict, "the joining machine has cancelled the join") }
  }

  /// The drain of a removal outlasts it by some seconds, and a new member of that name must not inherit it.
  private func endDrain(ofNewMember name: NodeName) async throws {
    guard intents.drain(of: name) != nil, !plan.cluster.members.contains(where: { $0.name == name }) else { return }
    try await cluster.overrides.update { [author = plan.node] in try $0.setDrain(nil, of: name, author: author) }
  }

  private var ownAddresses: [IPAddress] { plan.cluster.members.first { $0.name == plan.node }?.addresses ?? [] }

  /// The machine's interface and address on each network of the heartbeats.
  private func paths(to source: IPAddress, _ networks: [String: [AddressPrefix]]) throws -> [(
    interface: String, address: IPAddress
  )] {
    let all = networks.filter { NodeName.isValid($0.key) }.sorted { $0.key < $1.key }.flatMap { name, prefixes in
      prefixes.map { (name, $0) }
    }
    return try ownAddresses.enumerated().map { index, address in
      guard let (name, prefix) = all.first(where: { index == 0 ? $0.1.address == source : $0.1.contains(address) })
      else {
        throw Refusal(
          .conflict,
          index == 0
            ? "the request came from \(source), which is not an address of the joining machine (members cannot be behind NAT)"
            : "the joining machine has no address in the network of \(address) (members need an address in every heartbeat network)"
        )
      }
      return (name, prefix.address)
    }
  }
}
