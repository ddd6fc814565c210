// The agent's part for direct listeners. The work runs on a queue of its own, since scans are long and netlink may block.

internal import APIModel
internal import AgentKit
internal import Control
internal import Direct
internal import Dispatch
internal import Fitness
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Synchronization

enum DirectMessage: Codable {
  case directPins(PinBatch)
  case directPinsWanted
  case directNames(ServerNames.Report)
  /// Precedes the pins. These servers of a pool with a label drain, and have live flows.
  case directDraining(pool: String, servers: Set<String>)
  /// Follows each part of the response. It is complete once the rest agrees with the table.
  case directPinsSent(isComplete: Bool)
  case directConditions([Condition])
  case directAddresses(VoterAddresses)
  case directView(VoterView)
  /// The pools in which the sender has a usable server.
  case directServedPools(Set<String>)
}

struct DirectInbox {
  /// Further batches are dropped, and their senders are asked for all pins again.
  static let maximumBatchCount = 512

  var batches: [(batch: PinBatch, at: Instant)] = []
  var addresses: [NodeName: VoterAddresses] = [:]
  var views: [NodeName: VoterView] = [:]
  var servedPools: Set<String> = []
  var draining: Set<NodeName>?
  var responses: [NodeName: Bool] = [:]
  var names: [ServerNames.Report] = []
  var drainingServers: [String: Set<String>] = [:]
  var askedBy: Set<NodeName> = []
  /// This node may have missed pins of these members.
  var toAsk: Set<NodeName> = []
}

final class PublishedFlows: FlowCounting, AgentPart {
  let figures: Mutex<DirectFigures> = Mutex(DirectFigures())
  var counts: DirectFigures { figures.withLock { $0 } }
}

final class DirectController: AgentPart, ClusterReading {
  private static let conditionsLast = TimeSpan.seconds(5)
  /// For a heartbeat, the other electors' next status, and their agents' next step.
  private static let leavingTime = Duration.milliseconds(1_500)
  private static let copyingTime = TimeSpan.seconds(5)

  let cluster: Cluster
  let published: PublishedFlows = PublishedFlows()
  private let heard = Mutex<[NodeName: (conditions: [Condition], at: Instant)]>([:])
  private let queue = DispatchQueue(label: "direct")
  private let worker: Mutex<DirectWorker>
  private let inbox = Mutex(DirectInbox())
  private let movedFlows = Mutex<[String: Int]>([:])
  /// Nil while this node has no direct listener.
  private let status = Mutex<DirectStatus?>(nil)

  init(_ cluster: Cluster, _ context: FeatureContext) {
    self.cluster = cluster
    worker = Mutex(DirectWorker(cluster, context, published))
  }

  var outlastsChildren: Bool { true }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown { [self] in
      repeat { await advance() } while (try? await Task.sleep(untilPollEvery: tick)) != nil
    }
  }

  private var tick: Duration { status.withLock { $0 == nil } ? .seconds(1) : .milliseconds(100) }

  func advance(after change: @escaping @Sendable (inout DirectWorker) -> Void = { _ in }) async {
    await withCheckedContinuation { continuation in
      queue.async { [self] in
        let news = inbox.withLock { exchange(&$0, with: DirectInbox()) }
        let (next, moved) = worker.withLock { worker in
          change(&worker)
          return (worker.advance(news), worker.mover.counts)
        }
        status.withLock { $0 = next }
        movedFlows.withLock { $0 = moved }
        continuation.resume()
      }
    }
  }

  /// The successor gets the latest pins. The channel closes after this, and does not wait for `prepareStop`.
  func stop() async { await advance { $0.scanSoon() } }

  /// In a rolling restart, the previous voter still waits for its first checks.
  private func awaitSuccessor() async {
    let names: [String] = status.withLock { $0?.vips } ?? []
    var wait: StopWait = .ofDirectListeners(now: Clock.monotonic)
    while plan.cluster.members.count(where: { $0.role == .voter }) > 1 {
      let vips: [Placement] = plan.cluster.vips.filter { names.contains($0.name) }.map(placement)
      guard wait.continues(untilStandbysOf: vips, at: plan.node, now: Clock.monotonic),
        (try? await Task.sleep(for: tick)) != nil
      else { return }
    }
  }

  /// A member that is a server leaves the others' tables while it still accepts packets.
  func prepareStop() async -> Bool {
    await awaitSuccessor()
    let servers = status.withLock { $0 }?.tables.values.flatMap(\.servers.values) ?? []
    if servers.contains(where: { $0.path == .member(cluster.plan.node) }) {
      cluster.controls.setDraining(true, for: .stop)
      try? await Task.sleep(for: Self.leavingTime)
    }
    await stop()
    let deadline = Clock.monotonic + Self.copyingTime
    while status.withLock({ $0?.hasUnsentPins == true }), Clock.monotonic < deadline {
      guard (try? await Task.sleep(for: tick)) != nil else { break }
    }
    return true
  }

  func step(_ step: inout ClusterStep) {
    let draining = Set(step.report.draining)
    inbox.withLock { $0.draining = draining }
    status.withLock { $0 }?.addBlockers(to: &step.report)
    step.report.movedFlows = movedFlows.withLock { $0.isEmpty ? nil : $0 }
  }

  func prepare(_ reload: inout Reload) -> PreparedReload? {
    let configuration = reload.configuration
    return PreparedReload(commit: { await self.advance { $0.configure(configuration) } })
  }

  func receive(_ event: PeerEvent) {
    let message = event.message(DirectMessage.self)
    inbox.withLock { inbox in
      if case .connected = event.kind { inbox.toAsk.insert(event.peer) }
      switch message {
      case .directPins where inbox.batches.count >= DirectInbox.maximumBatchCount: inbox.toAsk.insert(event.peer)
      case .directPins(let batch): inbox.batches.append((batch, Clock.boot))
      case .directNames(let report): inbox.names = inbox.names.suffix(DirectInbox.maximumBatchCount) + [report]
      case .directDraining(let pool, let servers): inbox.drainingServers[pool, default: []].formUnion(servers)
      case .directPinsWanted: inbox.askedBy.insert(event.peer)
      case .directPinsSent(let isComplete): inbox.responses[event.peer] = isComplete
      case .directConditions(let conditions): heard.withLock { $0[event.peer] = (conditions, Clock.boot) }
      case .directView(let view): inbox.views[event.peer] = view
      case .directAddresses(let addresses): inbox.addresses[event.peer] = addresses
      case .directServedPools(let pools): inbox.servedPools.formUnion(pools)
      case nil: break
      }
    }
  }

  func contribute(to sources: inout APISources) {
    status.withLock { $0 }?.contribute(to: &sources)
    let fresh = heard.withLock { $0 }.filter { Clock.boot - $0.value.at < Self.conditionsLast }
    sources.conditions += fresh.sorted { $0.key < $1.key }.flatMap(\.value.conditions)
  }

  func addMetrics(to metrics: inout MetricsText, _ sources: APISources) { status.withLock { $0 }?.add(to: &metrics) }
}
