// This node's part in all stateful services of the configuration: a lane for each, and what they have in common, such as the voters and
// drains.

package import APIModel
internal import AgentKit
package import Control
package import Intents
internal import Kernel
package import Primitives
package import Quorum
internal import Services
internal import Synchronization

package final class ServicesKeeper: Sendable {
  package typealias MakeHooks = @Sendable (ServiceConfiguration, [MemberConfiguration]) throws -> any ServiceHooks

  package struct Settings: Equatable, Sendable {
    package var node: NodeName
    package var members: [MemberConfiguration]
    package var services: [ServiceConfiguration]
    /// Those of `services` that the configuration no longer has.
    var ending: Set<String> = []
    var keyID: UInt32 = 0

    package init(node: NodeName, members: [MemberConfiguration], services: [ServiceConfiguration]) {
      self.node = node
      self.members = members
      self.services = services
    }

    init(_ plan: ClusterPlan, _ lists: ServiceRoster.Lists) {
      self.init(node: plan.node, members: plan.cluster.members, services: lists.all)
      (ending, keyID) = (Set(lists.ending.map(\.name)), plan.keyID)
    }
  }

  /// A running hook keeps its lane alive.
  struct RemovedLane: Sendable {
    weak var lane: ServiceLane?
  }

  struct State {
    var settings: Settings
    /// Of this node as a voter; nil until the voters have agreed.
    var standing: VoterStanding?
    /// From which state folder each of the others votes.
    var folders: [NodeName: UInt64] = [:]
    var transfers: [String: RecordTransfer] = [:]
    var lanes: [String: ServiceLane] = [:]
    /// The lanes of services that a reload has removed. An entry is dropped once its lane is freed.
    var removed: [String: RemovedLane] = [:]
    /// By which the lanes' hooks were made.
    var made: [String: ServiceConfiguration] = [:]
    var madeFor: [MemberConfiguration] = []
    /// Why a service has no lane here.
    var faults: [String: String] = [:]
    var pauses: [String: PauseIntent] = [:]
    var isDraining = false
    var drainedMembers: Set<NodeName> = []
    var unroutable: Set<String> = []
    var isRunning = false
    var isStopping = false
  }

  /// How long a stopping agent waits for other nodes to take its services.
  private static let patienceAtStop = TimeSpan.seconds(20)
  /// Beyond `demote_timeout`: until everything that was killed has ended.
  private static let timeToKill = TimeSpan.seconds(3)
  private static let patienceToBegin = TimeSpan.seconds(2)
  /// After this time a stopping agent leaves a successor to its own timer.
  private static let successorTimeout = TimeSpan.seconds(5)
  private static let lookInterval = TimeSpan.milliseconds(10)
  /// The limit of a planned move: a large database has to end in order.
  private static let moveLimit = TimeSpan.seconds(60)

  private static let boot: String = Host.bootID

  let state: Mutex<State>
  let directory: String
  private let makeHooks: MakeHooks
  let around: ServiceSurroundings

  package init(
    _ settings: Settings, directory: String, hooks: @escaping MakeHooks, _ around: ServiceSurroundings
  ) {
    state = Mutex(State(settings: settings))
    self.directory = directory
    makeHooks = hooks
    self.around = around
  }

  // MARK: What changes

  /// Begins with what was told so far.
  /// - Parameter returning: the previous agent has voted for the end of these services, and the configuration has them again.
  package func start(returning: [String] = []) {
    state.withLock { state in
      state.isRunning = true
      for error in ServiceStore.noteRemovals(in: directory, keeping: state.settings.services.map(\.name)) {
        around.record("warning", state.settings.node.text, "cannot retire the record of a removed service: \(error)")
      }
      settle(&state)
      for lane in returning.compactMap({ state.lanes[$0] }) {
        lane.post(.removing(true))
        lane.post(.removing(false))
      }
    }
  }

  package func stop() {
    let lanes = state.withLock { state in
      state.isRunning = false
      return state.lanes.values
    }
    for lane in lanes { lane.stop() }
  }

  /// True from the start of `handOver`.
  var isStopping: Bool { state.withLock { $0.isStopping } }

  package func take(_ settings: Settings) {
    state.withLock { state in
      // A reload that was accepted just before the stop must not remove a lane that the stop waits for.
      guard !state.isStopping else { return }
      state.settings = settings
      settle(&state)
    }
  }

  package func take(_ standing: VoterStanding) {
    state.withLock { state in
      guard standing != state.standing else { return }
      state.standing = standing
      settle(&state)
    }
  }

  package func setDraining(_ isDraining: Bool) {
    state.withLock { state in
      guard isDraining != state.isDraining else { return }
      state.isDraining = isDraining
      for lane in state.lanes.values { lane.post(.draining(isDraining)) }
    }
  }

  func setDrainedMembers(_ nodes: Set<NodeName>) {
    state.withLock { state in
      guard exchange(&state.drainedMembers, with: nodes) != nodes else { return }
      for lane in state.lanes.values { lane.post(.drainedMembers(nodes)) }
    }
  }

  /// Call at every step, since a new lane knows nothing of it.
  func setUnroutable(_ services: Set<String>) {
    state.withLock { state in
      for name in exchange(&state.unroutable, with: services).union(services) {
        state.lanes[name]?.post(.unroutable(services.contains(name)))
      }
    }
  }

  func setUnservedNames(_ counts: [NodeName: Int], of service: String) { lane(service)?.post(.unservedNames(counts)) }

  /// Nothing of these is started, stopped or promoted.
  package func setPauses(_ pauses: [String: PauseIntent]) {
    state.withLock { state in
      for (name, lane) in state.lanes where pauses[name] != state.pauses[name] { lane.setPause(pauses[name]) }
      state.pauses = pauses
    }
  }

  /// Whose data counts on a first start.
  package func choose(_ node: NodeName, for service: String, acceptsLoss: Bool) {
    lane(service)?.post(.choose(node, acceptsLoss: acceptsLoss))
  }

  func setMembersWithout(_ lacks: [NodeName: Bool], of service: String) { lane(service)?.post(.membersWithout(lacks)) }

  func replaceSecret(of service: String, by secret: String) { lane(service)?.post(.replaceSecret(secret)) }

  func leave(_ service: String, to node: NodeName) { lane(service)?.post(.move(to: node)) }

  func continueAlone(_ service: String) { lane(service)?.post(.continueAlone) }

  func command(_ command: MemberCommand, for service: String) { lane(service)?.post(.command(command)) }

  package func leaseIs(_ number: UInt64, of service: String) { lane(service)?.leaseIs(number) }

  func lane(_ service: String) -> ServiceLane? { state.withLock { $0.lanes[service] } }

  /// One lane for each service that is configured, by what is configured and agreed upon now.
  func settle(_ state: inout State) {
    guard state.isRunning else { return }
    let settings = state.settings
    for (name, lane) in state.lanes where !settings.services.contains(where: { $0.name == name }) {
      let isRenamed: Bool = settings.services.contains {
        $0.kind == .postgresql && $0.cluster == state.made[name]?.cluster
      }
      lane.stop(isRemoved: true, releases: !isRenamed)
      state.lanes[name] = nil
      state.removed[name] = RemovedLane(lane: lane)
    }
    state.removed = state.removed.filter { $0.value.lane != nil }
    state.faults = [:]
    for service in settings.services {
      var setup = Self.setup(of: service, settings.members, Self.lists(state))
      let isEnding: Bool = settings.ending.contains(service.name)
      do {
        if let lane = state.lanes[service.name] {
          let isSame = state.made[service.name] == service && state.madeFor == settings.members
          lane.take(setup, hooks: isSame ? nil : try makeHooks(service, settings.members))
          lane.post(.removing(isEnding))
          state.made[service.name] = service
          continue
        }
        if !isEnding,
          let old = settings.services.first(where: { settings.ending.contains($0.name) && service.takesOver(from: $0) })
        {
          state.faults[service.name] = "service \(service.name) waits on this node until service \(old.name) has ended"
          continue
        }
        setup.secret = PasswordController.drawPassword(keyID: settings.keyID)
        state.made[service.name] = service
        let previous = state.removed[service.name]?.lane
        previous?.interruptLastHook()
        let lane = try ServiceLane(
          service.name, me: settings.node, setup: setup, hooks: makeHooks(service, settings.members),
          pause: state.pauses[service.name], isDraining: state.isDraining, directory: directory,
          after: previous, around,
          send: { [weak self, name = service.name] in self?.send($0, of: name, to: $1) })
        state.lanes[service.name] = lane
        if isEnding { lane.post(.removing(true)) }
        if state.isStopping { lane.post(.stopping) }
        lane.start()
        lane.post(.drainedMembers(state.drainedMembers))
      } catch { state.faults[service.name] = "this node cannot take part in service \(service.name): \(error)" }
    }
    state.madeFor = settings.members
  }

  static func setup(
    of service: ServiceConfiguration, _ members: [MemberConfiguration], _ lists: VoterLists
  ) -> ServiceSetup {
    let databases = members.filter { $0.role == .voter }.map(\.name).sorted()
    var setup = ServiceSetup(
      voters: lists, databases: databases, synchronous: service.synchronousCount(of: databases.count))
    setup.neverLeading = Set(service.postgresql.neverPromoted)
    setup.keepsReplica = service.keepsReplica(of: databases.count)
    setup.isStrict = service.postgresql.strict == true
    setup.boot = boot
    setup.marksEachStart = service.kind.traits.marksEachStart
    setup.isAutomatic = service.isAutomatic
    setup.spansSites = members.contains { $0.site != nil }
    setup.stopsWithLease = !service.hasCopies
    setup.endsWithin = service.demoteTimeout + timeToKill
    setup.waitsForStop = service.kind == .unit
    setup.every = service.every
    // A replica may need its running hook, a `demote` and a `follow`, and a check after two of them.
    setup.reportTimeout = service.timeout * 4 + service.demoteTimeout
    func priority(_ node: NodeName) -> UInt16 {
      Preference.priority(vip: LeasedService.slotName(of: service.name), node: node, prefer: service.prefer)
    }
    setup.order = databases.sorted { priority($0) > priority($1) }
    setup.failback =
      switch service.failback {
      case .never: nil
      case .atOnce: .zero
      case .after(let span): span
      }
    return setup
  }

  // MARK: What there is to tell

  package var views: [ServiceView] {
    let (lanes, faults) = state.withLock { ($0.lanes, $0.faults) }
    let known = lanes.values.map(\.view)
    let broken = faults.map { name, fault in
      var view = ServiceView(name: name, reason: fault)
      (view.problems, view.isRenounced) = ([fault], true)
      return view
    }
    return (known + broken).sorted { $0.name < $1.name }
  }

  // MARK: What is waited for

  /// A service without copies of data ends with the agent: nothing else would keep it from running twice.
  private func endUnits() async {
    let lanes = state.withLock { state in
      state.settings.services.filter { !$0.hasCopies && state.pauses[$0.name] == nil }.compactMap {
        state.lanes[$0.name]
      }
    }
    for lane in lanes { await lane.shutDown() }
    for lane in lanes { await PlannedStop.wait(for: lane) }
    for lane in lanes { lane.leaseIs(0) }
    let longest = state.withLock {
      $0.settings.services.filter { !$0.hasCopies }.map { $0.timeout + $0.demoteTimeout }.max()
    }
    let deadline = Clock.monotonic + max(Self.patienceAtStop, (longest ?? .zero) + Self.timeToKill)
    // The role is unknown while a hook runs, and the service manager would kill `demote` with the agent.
    while Clock.monotonic < deadline,
      lanes.map(\.view).contains(where: { $0.role == .leader || $0.hook != nil && $0.hook != Hook.check.words })
    {
      try? await Task.sleep(for: .nanoseconds(Self.lookInterval.nanoseconds))
    }
  }

  /// A successor asks this agent whether the service has stopped here. Without a response, it waits as long as after a crash.
  private func waitForSuccessors(_ candidates: @Sendable (String) -> [ServiceView]) async {
    let settings = state.withLock { $0.settings }
    let began = Clock.monotonic
    func isAwaited(_ service: ServiceConfiguration) -> Bool {
      guard !service.hasCopies, let own = lane(service.name)?.view, own.leader == settings.node, !own.isPaused else {
        return false
      }
      return candidates(service.name).contains {
        Clock.monotonic < began + ($0.phase == .following ? Self.patienceToBegin : Self.successorTimeout)
      }
    }
    guard settings.services.contains(where: isAwaited) else { return }
    while settings.services.contains(where: isAwaited) {
      try? await Task.sleep(for: .nanoseconds(Self.lookInterval.nanoseconds))
    }
    // A lease that was already on its way may have started the service again.
    await endUnits()
  }

  /// Hands over a service that this node leads. Returns when a leader is registered anew or the time is over, or throws `Refusal`.
  package func move(_ service: String, to node: NodeName) async throws {
    guard let lane = lane(service) else {
      throw Refusal(.notFound, "the service \(service) is not loaded on this node (see afloat status)")
    }
    let before = lane.view
    guard before.phase == .leading else {
      throw Refusal(.conflict, "this node is not currently the leader of \(service)")
    }
    try before.requireSynchronous(node)
    lane.post(.move(to: node))
    var deadline = Clock.monotonic + Self.moveLimit
    var hasBegun = false
    while Clock.monotonic < deadline {
      try await Task.sleep(for: .nanoseconds(Self.lookInterval.nanoseconds))
      let isPreparing = lane.isHandingOver
      let view = lane.view
      if view.leader != before.leader { return }
      if view.isStoppingUnits == true { deadline = Clock.monotonic + Self.moveLimit }
      if view.phase != .leading { hasBegun = true } else if hasBegun { break }
      guard !hasBegun, !isPreparing else { continue }
      if Clock.monotonic >= deadline - Self.moveLimit + Self.patienceToBegin {
        throw Refusal(.conflict, "\(node) cannot take over \(service) now: its replica is not connected to the leader")
      }
      // The next check may find a replica that has just connected.
      lane.post(.move(to: node))
    }
  }

  /// Gives every service to another node, where one can and may have it. For a stop of the agent.
  /// Returns whether nothing runs on here that clients must not reach: a leader, or a copy.
  /// - Parameter candidates: the reports of the other nodes that could lead a service.
  package func handOver(candidates: @Sendable (_ service: String) -> [ServiceView] = { _ in [] }) async -> Bool {
    state.withLock { state in
      state.isStopping = true
      for lane in state.lanes.values { lane.post(.stopping) }
    }
    let began = Clock.monotonic
    while Clock.monotonic < began + Self.patienceAtStop {
      let isPreparing = state.withLock { $0.lanes.values.contains(where: \.isHandingOver) }
      let busy = views.filter { $0.phase != .following }
      // Where no copy is ready nothing begins.
      if !isPreparing, busy.allSatisfy({ $0.phase == .leading }),
        busy.isEmpty || Clock.monotonic >= began + Self.patienceToBegin
      {
        break
      }
      try? await Task.sleep(for: .nanoseconds(Self.lookInterval.nanoseconds))
    }
    await endUnits()
    await waitForSuccessors(candidates)
    let copied = state.withLock { $0.settings.services.filter(\.hasCopies).map(\.name) }
    return !views.contains { $0.role == .leader || ($0.role != .witness && copied.contains($0.name)) }
  }
}

extension ServiceConfiguration {
  /// See `ServiceSetup.isPinned`.
  func isPinned(among members: [MemberConfiguration]) -> Bool { !isAutomatic && members.contains { $0.site != nil } }
}
