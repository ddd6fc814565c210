// Runs a `WriterNode` for each pool with `balance: one`, and carries out its effects. Without such a pool, nothing runs.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Services
internal import Settings
internal import Synchronization

/// Its name and shape are the wire format.
enum WriterPeerMessage: Codable {
  /// By pool.
  case writers([String: WriterReport])
}

final class WriterController: AgentPart {
  struct Pool: Sendable {
    var configuration: PoolConfiguration
    var node: WriterNode
    /// The last moment at which this node had a lease, or else the pool's start.
    var leasedAt: Instant

    /// A server that has left the file goes by its address.
    var writer: String? {
      node.record.map { record in configuration.servers.first { $0.authority == record.server }?.name ?? record.server }
    }
  }

  private struct State {
    var pools: [String: Pool] = [:]
    /// See `BalancerCommand.writers`.
    var serial: UInt64 = 0
    var orders: [WriterOrder] = []
    var tasks: [Task<Void, Never>] = []
  }

  let context: FeatureContext
  let store: WriterStore
  private let state: Mutex<State> = Mutex(State())

  init(_ context: FeatureContext) {
    self.context = context
    store = WriterStore(directory: context.stateDirectory)
  }

  var pools: [String: Pool] { state.withLock { $0.pools } }

  func start(_ agent: any RunningAgent) { configure(context.plan, isStart: true) }
  func follow(_ plan: SupervisorPlan) { configure(plan, isStart: false) }
  func stop() { state.withLock { for task in exchange(&$0.tasks, with: []) { task.cancel() } } }

  func receive(_ event: PeerEvent) {
    guard !pools.isEmpty, case .writers(let reports)? = event.message(WriterPeerMessage.self) else { return }
    handle { name, _ in reports[name].map { .report($0, from: event.peer) } }
  }

  func hear(_ notice: ChildNotice) {
    guard case .writersTaken(let serial) = notice else { return }
    handle { _, current in serial == current ? .fenced : nil }
  }

  /// `event` gets each pool's name and the present serial. All pools share one order to the balancer, and one message to each peer.
  func handle(isTick: Bool = false, _ event: (_ pool: String, _ serial: UInt64) -> WriterNode.Event?) {
    state.withLock { state in
      let (around, now): (WriterSurroundings, Instant) = (WriterSurroundings(context), Clock.boot)
      var effects: [WriterNode.Effect] = []
      for (name, var pool) in state.pools {
        guard let event: WriterNode.Event = event(name, state.serial) else { continue }
        let own: [WriterNode.Effect] = pool.node.handle(event, around.view(of: pool.configuration), now: now)
        if pool.node.leaseEnd(around.granters) ?? now > now { pool.leasedAt = now }
        if own.contains(.fence), let writer: String = pool.writer, let cause: String = pool.node.record?.cause {
          context.controls.record("writer_changed", subject: name, cause: "\(writer) is the writer, because \(cause)")
        }
        state.pools[name] = pool
        effects += own
      }
      if effects.contains(.fence) { state.serial += 1 }
      order(&state, around, isRepeated: isTick)
      if effects.contains(where: { if case .store = $0 { true } else { false } }) { save(state.pools) }
      guard effects.contains(.send), let peers: PeerChannel = context.cluster?.peers else { return }
      let isVoter: Bool = around.voters.contains(context.plan.node)
      for peer in peers.connected where isVoter || around.voters.contains(peer) {
        peers.send(WriterPeerMessage.writers(state.pools.mapValues { $0.node.report(for: peer) }), to: peer)
      }
    }
  }

  private func order(_ state: inout State, _ around: WriterSurroundings, isRepeated: Bool) {
    let orders: [WriterOrder] = state.pools.sorted { $0.key < $1.key }.compactMap { name, pool in
      let until: Instant = pool.node.leaseEnd(around.granters) ?? Instant(nanoseconds: 0)
      return pool.node.record.map { WriterOrder(pool: name, server: $0.server, until: until) }
    }
    if exchange(&state.orders, with: orders) != orders || isRepeated {
      context.controls.setWriters(orders, serial: state.serial)
    }
  }

  private func save(_ pools: [String: Pool]) {
    store.write(pools.compactMapValues(\.node.record)) { [self] written in
      handle { name, _ in written[name].map { .stored($0.term) } }
    }
  }

  /// A pool that a reload adds gets its record from the other members, because the stored one may be from long ago.
  private func configure(_ plan: SupervisorPlan, isStart: Bool) {
    let wanted: [PoolConfiguration] = (plan.balancer?.pools.filter { $0.balance == .one } ?? []) + plan.votedPools
    guard !wanted.isEmpty || !pools.isEmpty else { return }
    let stored: [String: WriterRecord] = isStart ? store.read() : [:]
    state.withLock { state in
      let (around, now): (WriterSurroundings, Instant) = (WriterSurroundings(context), Clock.boot)
      let before: [String: Pool] = exchange(&state.pools, with: [:])
      let former: [String: WriterRecord] = isStart ? stored : before.compactMapValues(\.node.record)
      let gone: [String] = former.keys.filter { name in !wanted.contains { $0.name == name } }.sorted()
      for pool in wanted {
        // A renamed pool keeps its writer.
        let inherited: WriterRecord? = gone.compactMap { former[$0] }.first {
          pool.servers.map(\.authority).contains($0.server)
        }
        let node: WriterNode =
          before[pool.name]?.node
          ?? WriterNode(
            me: context.plan.node, members: around.members, stored: stored[pool.name] ?? inherited,
            life: .random(in: 0 ... .max),
            now: now)
        state.pools[pool.name] = Pool(configuration: pool, node: node, leasedAt: before[pool.name]?.leasedAt ?? now)
      }
      state.serial += 1
      order(&state, around, isRepeated: true)
      if !gone.isEmpty { save(state.pools) }
      if wanted.isEmpty { for task in exchange(&state.tasks, with: []) { task.cancel() } }
      if !wanted.isEmpty, state.tasks.isEmpty { state.tasks = makeTasks() }
    }
  }

  /// They outlast the children, whose last clients need leases too.
  private func makeTasks() -> [Task<Void, Never>] {
    let ticks: Task<Void, Never> = Task {
      while !Task.isCancelled {
        handle(isTick: true) { _, _ in .tick }
        try? await Task.sleep(for: .nanoseconds(WriterNode.interval.nanoseconds))
      }
    }
    return [ticks, Task { for await _ in context.controls.changes() { handle { _, _ in .viewChanged } } }]
  }
}
