// The blocks of this node: in memory, on its disk and in its balancer. Nothing runs here while the list is empty.

internal import APIModel
internal import AgentKit
internal import Blocks
internal import Control
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization

final class NodeBlocks: AgentPart, BlockListing {
  /// The result of a change on one node. It also travels between members.
  struct Outcome: Codable, Sendable {
    /// The reason why the change is not in effect.
    var failure: String?
    /// The reason why a restart would lose it.
    var unsaved: String?
    /// The line of the entry that a peer has asked for.
    var entry: String?
  }

  private struct State {
    var list: BlockList = BlockList()
    var protection: BlockProtection
    /// The revision of `protection` that the balancer has.
    var toldRevision: Int?
  }

  private let context: FeatureContext
  private let store: BlockStore
  private let state: Mutex<State>
  private let wakeUps = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  init(_ context: FeatureContext) {
    self.context = context
    store = BlockStore(directory: context.stateDirectory)
    state = Mutex(State(protection: BlockProtection(context)))
  }

  /// In Unix milliseconds, by the majority's clock. A single wrong clock ends no block on other members.
  var now: Int64 { (context.cluster?.time.agreedUnixNanoseconds ?? Clock.unixNanoseconds) / 1_000_000 }

  /// A copy that is kept makes the next change copy a bucket.
  var list: BlockList { state.withLock { $0.list } }

  /// `commit` has to follow.
  func change<Result>(_ body: (inout BlockList) throws -> Result) rethrows -> Result {
    try state.withLock { try body(&$0.list) }
  }

  func checkProtection(of network: AddressPrefix) throws(BlockError) {
    try state.withLock { $0.protection.current() }.check(network)
  }

  /// Returns once the balancer and the disk have the changed entries.
  func commit(_ changes: [Block]) async -> Outcome {
    wakeUps.continuation.yield()
    async let unsaved: String? = store.save(changes) { self.list }
    return await Outcome(failure: tellBalancer(onlyNews: false), unsaved: unsaved)
  }

  /// Returns the cause of a failure. The balancer confirms in order, so even an empty change proves that it has the earlier ones.
  @discardableResult
  private func tellBalancer(onlyNews: Bool) async -> String? {
    do {
      try await withCheckedThrowingContinuation { (reply: CheckedContinuation<Void, any Error>) in
        // The lock keeps the changes in their order.
        state.withLock { state in
          let (added, removed) = state.list.takeChanges()
          let protected: ProtectedNetworks = state.protection.current()
          let isNew: Bool = exchange(&state.toldRevision, with: state.protection.revision) != state.protection.revision
          if onlyNews, added.isEmpty, removed.isEmpty, !isNew { return reply.resume() }
          context.controls.changeBlocks(
            BlockChange(added: added, removed: removed, exempt: isNew ? protected.networks : nil), reply: reply)
        }
      }
      return nil
    } catch { return "\(error)" }
  }

  var allBlocks: BlockChange? {
    let (list, protected): (BlockList, ProtectedNetworks?) = state.withLock {
      $0.toldRevision = nil
      return ($0.list, $0.list.entryCount > 0 ? $0.protection.current() : nil)
    }
    return protected.map { BlockChange(added: list.active.map(\.network), exempt: $0.networks) }
  }

  // MARK: AgentPart

  func start(_ agent: any RunningAgent) {
    var stored: BlockList = BlockList(stored: store.read(), now: now)
    // The first balancer gets `allBlocks`.
    _ = stored.takeChanges()
    change { $0 = stored }
    if stored.entryCount > 0 { wakeUps.continuation.yield() }
  }

  func run(_ agent: any RunningAgent) async throws {
    try? await cancelWhenGracefulShutdown { [self] in
      for await _ in wakeUps.stream {
        repeat {
          try await Task.sleep(untilPollEvery: .seconds(1))
          await poll()
        } while list.entryCount > 0 || store.isBehind
      }
    }
  }

  private func poll() async {
    let now: Int64 = now
    change { $0.expire(now: now) }
    await tellBalancer(onlyNews: true)
    if store.isBehind { _ = await store.save([]) { self.list } }
  }

  func follow(_ plan: SupervisorPlan) async {
    state.withLock { $0.protection.follow(plan) }
    if list.count > 0 { Task { await tellBalancer(onlyNews: true) } }
  }

  func contribute(to sources: inout APISources) { sources.warn(.stateNotStored, .agent, store.warning) }

  func addMetrics(to metrics: inout MetricsText, _ sources: APISources) {
    guard let balancer: BalancerStatus = sources.view.balancer else { return }
    metrics.one("blocks", .gauge, "Addresses and networks that are blocked.", [], "\(list.count)")
    metrics.each(
      "listener_blocked_total", .counter, "Connections and requests that a block has refused or ended.",
      balancer.listeners.map(\.name), { [("listener", $0)] }, { balancer.blocked[$0] ?? 0 })
  }
}
