// Blocks between members. An operator's change goes to all of them at once. A member with entries also offers its digest when a
// link comes up and at intervals, and then sends the buckets in which a peer differs.

internal import AgentKit
internal import Blocks
internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

final class BlockExchange: AgentPart, ClusterReading {
  /// By other member. One that is down has no outcome.
  typealias Outcomes = [(member: NodeName, outcome: NodeBlocks.Outcome?)]

  /// The texts have the lines of `Block`, or a network. The response is a `NodeBlocks.Outcome`.
  private enum Command: Codable {
    case recordBlocks(String)
    case tellBlock(String)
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

  func spread(_ block: Block) async -> Outcomes {
    // A member that only seems dead gets the entry too.
    for peer in peers.connected where isDown(peer) { peers.send(Message.blockEntries(block.line), to: peer) }
    let failure: String = "it runs release 0.3.0, which cannot block (it gets the blocks once upgraded)"
    return await askAll(
      .recordBlocks(block.line), ofOlder: NodeBlocks.Outcome(failure: block.until > 0 ? failure : nil))
  }

  /// Merges the other members' entries of a network, which a repair may not have brought yet.
  func fetch(_ network: AddressPrefix) async -> Outcomes {
    await askAll(.tellBlock(network.description), ofOlder: NodeBlocks.Outcome()).map { member, outcome in
      guard let line: String = outcome?.entry else { return (member, outcome) }
      // The lift that follows is saved.
      let (entries, now): ([Block], Int64) = ([Block](lines: line), blocks.now)
      let results: [BlockList.Merge] = blocks.change { list in entries.map { list.merge($0, now: now) } }
      guard results.contains(.datedAhead) || results.contains(.full) else { return (member, outcome) }
      return (member, NodeBlocks.Outcome(failure: "\(plan.node) cannot take its block (run the command on \(member))"))
    }
  }

  private func askAll(_ command: Command, ofOlder older: NodeBlocks.Outcome) async -> Outcomes {
    await withTaskGroup(of: (NodeName, NodeBlocks.Outcome?).self) { group in
      for peer in peers.link.peers { group.addTask { (peer, await self.ask(command, of: peer, ofOlder: older)) } }
      return await group.reduce(into: []) { $0.append($1) }.sorted { $0.0 < $1.0 }
    }
  }

  private func ask(_ command: Command, of peer: NodeName, ofOlder older: NodeBlocks.Outcome) async
    -> NodeBlocks.Outcome?
  {
    if isDown(peer) { return nil }
    guard peers.connected.contains(peer) else { return NodeBlocks.Outcome(failure: "its agent is not connected") }
    guard peers.link.level(of: peer) >= .numbered else { return older }
    let answer: ChannelAnswer? = await peers.request(command, of: peer, timeout: Self.timeout)
    if let outcome = answer?.decoded(as: NodeBlocks.Outcome.self) { return outcome }
    return isDown(peer) ? nil : NodeBlocks.Outcome(failure: "its agent did not respond")
  }

  /// The elector notices a death much sooner than the channel.
  private func isDown(_ peer: NodeName) -> Bool { members.contains { $0.name == peer && !$0.alive } }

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
    if case (.tellBlock(let text), let reply)? = event.command(Command.self) {
      let line: String? = AddressPrefix(text).flatMap { blocks.list[$0] }?.line
      reply.send(after: { try ChannelAnswer(encoding: NodeBlocks.Outcome(entry: line)) })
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
      case .known, .expired: break
      case .overruled(let changed):
        if let changed { changes.append(changed) }
        refusal = "it has a later command for this network (repeat yours in a moment)"
      case .datedAhead: refusal = "its clock is behind (run NTP on every node)"
      case .full: refusal = "it has reached its limit of \(BlockRules.largestMergedCount) blocks and lifts"
      }
      if block.until > 0, block.until <= now { refusal = "the block has expired by its clock (run NTP on every node)" }
    }
    return (changes, refusal)
  }
}
