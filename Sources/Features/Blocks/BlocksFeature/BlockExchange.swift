// Blocks between members. An operator's change goes to all of them at once. A member with entries also offers its digest when a
// link comes up and at intervals, and then sends the buckets in which a peer differs.

internal import AgentKit
internal import Blocks
internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

final class BlockExchange: AgentPart, ClusterReading {
  /// The text has the lines of `Block`. The response is a `NodeBlocks.Outcome`.
  private enum Command: Codable {
    case recordBlocks(String)
  }

  /// `from` is the first bucket that is left of a long repair.
  private enum Message: Codable {
    case blocksDigest(UInt64, from: Int)
    case blockBuckets([UInt64], from: Int)
    case blockEntries(String)
  }

  private static let offerInterval: TimeSpan = .seconds(10)
  /// This many fit into a frame of the channel.
  private static let largestBatchCount: Int = 250
  /// A repair waits for the peer after this many entries, so that it does not overflow the channel.
  private static let largestRoundCount: Int = 2_000
  /// A peer waits 4 s for its disk.
  private static let timeout: Duration = .seconds(5)

  let cluster: Cluster
  private let blocks: NodeBlocks
  private let nextOffer: Mutex<Instant> = Mutex(Instant(nanoseconds: 0))

  init(_ blocks: NodeBlocks, _ cluster: Cluster) { (self.blocks, self.cluster) = (blocks, cluster) }

  /// By other member. One that is down has no outcome.
  func spread(_ block: Block) async -> [(member: NodeName, outcome: NodeBlocks.Outcome?)] {
    await withTaskGroup(of: (NodeName, NodeBlocks.Outcome?).self) { group in
      for peer in peers.link.peers { group.addTask { (peer, await self.send(block, to: peer)) } }
      return await group.reduce(into: []) { $0.append($1) }.sorted { $0.0 < $1.0 }
    }
  }

  private func send(_ block: Block, to peer: NodeName) async -> NodeBlocks.Outcome? {
    guard peers.connected.contains(peer) else {
      return state(of: peer) == .alive ? NodeBlocks.Outcome(failure: "its agent is not connected") : nil
    }
    // The channel takes much longer than the elector to notice a death.
    guard state(of: peer) != .dead else {
      peers.send(Message.blockEntries(block.line), to: peer)
      return nil
    }
    guard peers.link.level(of: peer) >= .numbered else {
      return NodeBlocks.Outcome(failure: "it runs release 0.3.0, which cannot block (it gets the blocks once upgraded)")
    }
    let answer: ChannelAnswer? = await peers.request(Command.recordBlocks(block.line), of: peer, timeout: Self.timeout)
    if let outcome = answer?.decoded(as: NodeBlocks.Outcome.self) { return outcome }
    return state(of: peer) == .dead ? nil : NodeBlocks.Outcome(failure: "its agent did not respond")
  }

  private func state(of peer: NodeName) -> MemberStatus.State? {
    controls.view.elector?.members.first { $0.name == peer }?.state
  }

  func step(_ step: inout ClusterStep) {
    let now: Instant = step.now
    guard nextOffer.withLock({ now >= $0 }) else { return }
    nextOffer.withLock { $0 = now + Self.offerInterval }
    offer(to: nil)
  }

  private func offer(to peer: NodeName?, from bucket: Int = 0) {
    let list: BlockList = blocks.list
    if list.entryCount > 0 { peers.send(Message.blocksDigest(list.digest, from: bucket), to: peer) }
  }

  func receive(_ event: PeerEvent) {
    if case .connected = event.kind { offer(to: event.peer) }
    if case (.recordBlocks(let lines), let reply)? = event.command(Command.self) {
      let (changes, refusal) = merge(lines)
      reply.send(after: { [blocks] in
        var outcome: NodeBlocks.Outcome = await blocks.commit(changes)
        outcome.failure = refusal ?? outcome.failure
        return try ChannelAnswer(encoding: outcome)
      })
    }
    switch event.message(Message.self) {
    case .blocksDigest(let digest, let first)?:
      let list: BlockList = blocks.list
      if list.digest != digest { peers.send(Message.blockBuckets(list.digests, from: first), to: event.peer) }
    case .blockBuckets(let digests, let first)?:
      let (missing, next) = blocks.list.repair(of: digests, from: first, limit: Self.largestRoundCount)
      for start in stride(from: 0, to: missing.count, by: Self.largestBatchCount) {
        peers.send(Message.blockEntries(Array(missing[start...].prefix(Self.largestBatchCount)).lines), to: event.peer)
      }
      if let next { offer(to: event.peer, from: next) }
    case .blockEntries(let lines)?:
      let changes: [Block] = merge(lines).changes
      if !changes.isEmpty { Task { [blocks] in await blocks.commit(changes) } }
    case nil: break
    }
  }

  private func merge(_ lines: String) -> (changes: [Block], refusal: String?) {
    let (received, now): ([Block], Int64) = ([Block](lines: lines), blocks.now)
    var (changes, refusal): ([Block], String?) = ([], nil)
    for block in received {
      switch blocks.change({ $0.merge(block, now: now) }) {
      case .changed(let entry): changes.append(entry)
      case .known: break
      case .overruled(let changed):
        if let changed { changes.append(changed) }
        refusal = "it has a later command for this network (repeat yours in a moment)"
      case .expired: if block.until > 0 { refusal = "the block has expired by its clock (run NTP on every node)" }
      case .datedAhead: refusal = "its clock is behind (run NTP on every node)"
      case .full: refusal = "it has reached its limit of \(BlockRules.largestMergedCount) blocks and lifts"
      }
    }
    return (changes, refusal)
  }
}
