// Tells the other members of the pages that responses have deleted here, so that none of them serves a withdrawn page.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

final class DeletionRelay: AgentPart {
  private enum Message: Codable {
    case pagesDeleted([PageDeletion])
    /// The receiver has missed deletions that the sender no longer remembers, so any copy may be withdrawn.
    case deletionsLost
  }

  private struct State {
    var deletedAt: [UInt64: Instant] = [:]
    var forgottenUntil: Instant = Instant(nanoseconds: .min)
    var disconnectedAt: [NodeName: Instant] = [:]
  }

  /// A member that returns gets the recent deletions. At this count, the older half is forgotten.
  private static let largestRememberedCount: Int = 16_384
  /// This many fit into a frame of the channel.
  private static let largestBatchCount: Int = 512
  /// Messages may have been lost for this long when the channel notices a disconnection.
  private static let channelLag: TimeSpan = .seconds(15)

  private let supervisor: Supervisor
  private let peers: PeerChannel?
  private let state: Mutex<State> = Mutex(State())

  init(_ context: FeatureContext, supervisor: Supervisor) {
    (self.supervisor, peers) = (supervisor, context.cluster?.peers)
  }

  func hear(_ notice: ChildNotice) {
    guard case .pagesDeleted(let ids) = notice, let peers else { return }
    let now: Instant = Clock.monotonic
    state.withLock { state in
      for id in ids { state.deletedAt[id] = now }
      guard state.deletedAt.count >= Self.largestRememberedCount else { return }
      let middle: Instant = state.deletedAt.values.sorted()[state.deletedAt.count / 2]
      (state.deletedAt, state.forgottenUntil) = (state.deletedAt.filter { $0.value > middle }, middle)
    }
    peers.send(Message.pagesDeleted(ids.map { PageDeletion(id: $0, age: .zero) }), to: nil)
  }

  func receive(_ event: PeerEvent) {
    switch (event.kind, event.message(Message.self)) {
    case (.connected, _): catchUp(event.peer)
    case (.disconnected, _): state.withLock { $0.disconnectedAt[event.peer] = Clock.monotonic }
    case (_, .pagesDeleted(let pages)): supervisor.post(.cache(.outdate(pages), nil))
    case (_, .deletionsLost):
      supervisor.post(.cache(.purge(nil), nil))
      supervisor.record(
        "cache_purged", subject: "all", cause: "this node has missed too many deletions of \(event.peer)")
    default: break
    }
  }

  private func catchUp(_ peer: NodeName) {
    let (known, now): (State, Instant) = (state.withLock { $0 }, Clock.monotonic)
    if let since = state.withLock({ $0.disconnectedAt.removeValue(forKey: peer) }),
      since - Self.channelLag <= known.forgottenUntil
    {
      peers?.send(Message.deletionsLost, to: peer)
      return
    }
    let all: [PageDeletion] = known.deletedAt.map { PageDeletion(id: $0.key, age: now - $0.value) }
    for start in stride(from: 0, to: all.count, by: Self.largestBatchCount) {
      peers?.send(Message.pagesDeleted(Array(all[start...].prefix(Self.largestBatchCount))), to: peer)
    }
  }
}
