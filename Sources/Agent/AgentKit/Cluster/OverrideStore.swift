// The operators' overrides (drains, server states, switches, pauses) on all members. The document is merged wherever digests
// differ, and a change returns once this member has acted on it.

internal import APIModel
internal import Control
package import Intents
internal import Kernel
package import Primitives
internal import Synchronization

package final class OverrideStore: AgentPart {
  package enum Command: Codable, Sendable {
    /// Merge this and put it on the disk.
    case record(Intents)
  }

  /// Between two sendings of the whole document to one peer.
  private static let pushInterval = TimeSpan.seconds(1)
  /// Between two tries to write what the disk has not taken.
  private static let writeInterval = TimeSpan.seconds(5)
  private static let partByteCount = 48 * 1024

  package let node: NodeName
  package let controls: any NodeControls
  private let store: IntentsStore
  private let peers: PeerChannel
  private let steps: StepRequests
  private let wasUnwritten: Atomic<Bool> = Atomic(false)
  private let lastPush = Mutex<[NodeName: Instant]>([:])
  private let nextWrite = Mutex(Instant(nanoseconds: 0))

  init(_ store: IntentsStore, node: NodeName, controls: any NodeControls, peers: PeerChannel, steps: StepRequests) {
    self.store = store
    self.node = node
    self.controls = controls
    self.peers = peers
    self.steps = steps
  }

  package var intents: Intents { store.intents }

  /// For the time before the agent runs. The disk follows.
  package func updateAtStart(_ change: (inout Intents) throws -> Void) throws {
    try store.update(change)
    saveSoon()
  }

  private func saveSoon() { Task { [store] in await store.save() } }

  /// Changes the document here, and acts on it. It is on the disk on return, unless the disk refuses or hangs.
  @discardableResult
  package func update(_ change: @escaping @Sendable (inout Intents) throws -> Void) async throws -> Intents {
    let intents: Intents = try store.update(change)
    saveSoon()
    await steps.perform()
    await store.save()
    return intents
  }

  /// Writes one register here and on every member that can be reached. Returns the members that have not confirmed.
  package func record(
    _ key: IntentKey, _ change: @escaping @Sendable (inout Intents) throws -> Void
  ) async throws -> [Unconfirmed] {
    let intents: Intents
    do { intents = try await update(change) } catch {
      throw Refusal(.unavailable, "the change could not be recorded: \(error)")
    }
    let written = intents.registers[key.text]
    let missing = await spread(intents.part(of: [key]))
    // A peer had a later order that this node did not know (it starts with an old disk, say): by now it has been merged
    // here. Once more, above it.
    guard store.intents.registers[key.text] != written else { return missing }
    do {
      return await spread(try await update(change).part(of: [key]))
    } catch { throw Refusal(.unavailable, "the change could not be recorded: \(error)") }
  }

  /// Has every other member record these registers. Returns the ones that have not, this one too if its disk refuses.
  package func spread(_ part: Intents) async -> [Unconfirmed] {
    let own = store.unwritten.map { [Unconfirmed(node: node, fault: $0)] } ?? []
    return await (own + peers.spread(Command.record(part))).sorted { $0.node < $1.node }
  }

  /// Merges a peer's registers, and acts on them. It does not wait for the disk, because all messages of peers wait behind it.
  package func admit(_ part: Intents, from peer: NodeName) async -> Refusal? {
    do {
      let after: Intents = try store.update { try $0.admit(part) }
      saveSoon()
      await steps.perform()
      guard part.registers.allSatisfy({ after.registers[$0.key] == $0.value }) else {
        // A later order is here. It goes back first, in order, so that the asker can write above it.
        peers.link.send(.intents(after.part(of: part.registers.keys.compactMap { try? IntentKey($0) })), to: peer)
        return Refusal(.conflict, "\(node) has a newer override")
      }
      return nil
    } catch {
      controls.record("warning", subject: peer.text, cause: "cannot apply this peer's drains and overrides: \(error)")
      return Refusal(.unavailable, "\(node) could not record the change: \(error)")
    }
  }

  /// Sends our document where the peer's is another; the peer does the same, and after that they are equal.
  private func push(to peer: NodeName, ifOtherThan digest: UInt64) {
    let (intents, now) = (store.intents, Clock.monotonic)
    guard intents.digest != digest else { return }
    let isDue = lastPush.withLock { last in
      if let time = last[peer], now - time < Self.pushInterval { return false }
      last[peer] = now
      return true
    }
    guard isDue else { return }
    for part in intents.parts(maximumByteCount: Self.partByteCount) where !part.registers.isEmpty {
      guard peers.link.send(.intents(part), to: peer) else { return }
    }
  }

  // MARK: AgentPart

  package func receive(_ event: PeerEvent) async {
    switch event.kind {
    case .connected(let hello):
      lastPush.withLock { $0[event.peer] = nil }
      push(to: event.peer, ifOtherThan: hello.intentsDigest)
    case .report(let report): push(to: event.peer, ifOtherThan: report.intentsDigest)
    default:
      guard case (.record(let part), let reply)? = event.command(Command.self) else { return }
      let refusal: Refusal? = await admit(part, from: event.peer)
      reply.send(after: { [store] in
        if let refusal { return .refusal(refusal) }
        if let fault: String = await store.save() { return .refusal(Refusal(.notStored, fault)) }
        return .recorded(digest: store.intents.digest)
      })
    }
  }

  package func stop() async { await store.save(wait: .long) }

  package func step(_ step: inout ClusterStep) {
    // Heartbeats tell of a difference too, sooner than the next report of a busy agent.
    for member in controls.view.elector?.members ?? [] where member.name != node && member.state == .alive {
      if let digest = member.intentsDigest, digest != 0 { push(to: member.name, ifOtherThan: digest) }
    }
    let (now, isUnwritten): (Instant, Bool) = (step.now, store.unwritten != nil)
    if wasUnwritten.exchange(isUnwritten, ordering: .relaxed), !isUnwritten {
      controls.record("intents_written", subject: store.path, cause: "drains and overrides are saved to disk again")
    }
    guard isUnwritten, now >= nextWrite.withLock({ $0 }) else { return }
    nextWrite.withLock { $0 = now + Self.writeInterval }
    saveSoon()
  }

  package func contribute(to sources: inout APISources) {
    sources.switches = DrainOrders.switches(intents)
    sources.warn(.stateNotStored, .agent, store.warning)
    guard let fault = store.unwritten else { return }
    sources.conditions.append(
      Condition(
        .stateNotStored, .agent,
        "drains and overrides are in memory only, and may be lost when the agent restarts: \(fault)",
        remedy: "free up space in the state directory, or repair its disk; the agent then saves them"))
  }
}
