// Brings each member's lasting conditions into the status of the others, unless they find the same ones themselves.

internal import APIModel
internal import AgentKit
internal import Kernel
internal import Primitives
internal import ServiceLifecycle

actor ConditionRelay: AgentPart, ClusterReading {
  enum Message: Codable {
    case conditions([Condition])
  }

  private struct Key: Hashable {
    let code: Condition.Code
    let subject: Condition.Subject

    init(_ condition: Condition) { (code, subject) = (condition.code, condition.subject) }
  }

  /// Members notice the start and the end of a common problem within this time of each other.
  private static let delay: TimeSpan = .seconds(10)
  /// A status of thousands of servers is expensive, so the polls are rare while nothing is relayed.
  private static let idleInterval: Duration = .seconds(5)
  private static let lifetime: TimeSpan = .seconds(4)
  /// A member sends only its worst conditions, and cuts their texts, so that they fit a frame of the channel.
  private static let maximumCount: Int = 16
  private static let maximumTextByteCount: Int = 500
  /// Of each member; its own status has the rest.
  private static let maximumShownCount: Int = 3

  nonisolated let cluster: Cluster
  private let startedAt: Instant = Clock.monotonic
  private var since: [Key: Instant] = [:]
  private var seenAt: [Key: Instant] = [:]
  private var heard: [NodeName: (conditions: [Condition], at: Instant)] = [:]
  private var isRelaying: Bool = false

  init(_ cluster: Cluster) { self.cluster = cluster }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown { [self] in
      while (try? await Task.sleep(untilPollEvery: isRelaying ? .seconds(1) : Self.idleInterval)) != nil {
        await relay(agent.status(of: agent.sources()).conditions, now: Clock.monotonic)
      }
    }
  }

  private func relay(_ all: [Condition], now: Instant) {
    let own: [Condition] = all.filter { $0.severity != .warning && $0.code != .memberProblem }
    since = Dictionary(own.map { (Key($0), since[Key($0)] ?? now) }, uniquingKeysWith: { $1 })
    seenAt = seenAt.filter { now - $0.value < Self.delay }.merging(since.mapValues { _ in now }) { $1 }
    let lasting: [Condition] = own.filter { now - since[Key($0), default: now] >= Self.delay }.prefix(Self.maximumCount)
      .map {
        Condition(
          as: $0.severity, $0.code, $0.subject,
          String(decoding: $0.text.utf8.prefix(Self.maximumTextByteCount), as: UTF8.self))
      }
    if exchange(&isRelaying, with: !lasting.isEmpty) || isRelaying { peers.send(Message.conditions(lasting), to: nil) }
  }

  func receive(_ event: PeerEvent) {
    if case .disconnected = event.kind { heard[event.peer] = nil }
    if case .conditions(let list)? = event.message(Message.self) { heard[event.peer] = (list, Clock.monotonic) }
  }

  func contribute(to sources: inout APISources) {
    // A node that has just started has not polled its own conditions yet.
    guard Clock.monotonic - startedAt >= Self.delay else { return }
    var known: Set<Key> = Set(seenAt.keys)
    for (peer, told) in heard.sorted(by: { $0.key < $1.key }) where Clock.monotonic - told.at < Self.lifetime {
      sources.conditions += told.conditions.filter { known.insert(Key($0)).inserted }.prefix(Self.maximumShownCount).map
      {
        Condition(.memberProblem, .node(peer.text), "\(peer) reports: \($0.message)")
      }
    }
  }
}
