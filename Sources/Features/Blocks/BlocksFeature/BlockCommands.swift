// The operators' routes for blocks, and their events.

internal import APIModel
internal import AgentKit
internal import Blocks
internal import Control
internal import Kernel
internal import Primitives
internal import Settings
internal import Synchronization

final class BlockCommands: AgentPart {
  /// fail2ban may block many clients a second, which would push all other events out of the history.
  private static let eventWindow: Duration = .seconds(600)
  /// Further changes in one window get a single summary.
  private static let largestEventCount: Int = 10

  private let blocks: NodeBlocks
  private let context: FeatureContext
  /// The changes in the present window.
  private let changeCount: Mutex<Int> = Mutex(0)

  init(_ blocks: NodeBlocks, _ context: FeatureContext) { (self.blocks, self.context) = (blocks, context) }

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    let exchange: BlockExchange? = agent.parts.first(offering: BlockExchange.self)
    table.get(Endpoints.blocks) { [self] call in try list(limit: call.parameter("limit")) }
    table.post(Endpoints.block) { [self] request, _ in try await block(request, exchange) }
    table.post(Endpoints.unblock) { [self] request, _ in try await unblock(request, exchange) }
  }

  private func list(limit text: String?) throws -> APIBlockList {
    guard let limit: Int = text.map({ Int($0) }) ?? .max, limit >= 0 else {
      throw Refusal(.invalid, "limit must be a whole number, such as 100")
    }
    let now: Int64 = blocks.now
    let active: [Block] = blocks.list.active.filter { $0.until > now }.sorted { $0.since > $1.since }
    let shown: [APIBlock] = active.prefix(limit).map {
      APIBlock(network: $0.network.shortText, since: Self.time($0.since), until: Self.time($0.until), by: $0.author)
    }
    return APIBlockList(blocks: shown, total: active.count)
  }

  private func block(_ request: APIBlockRequest, _ exchange: BlockExchange?) async throws -> APIBlockAnswer {
    let (seconds, now): (Int64, Int64) = (request.seconds ?? APIBlockRequest.usualSeconds, blocks.now)
    let network: AddressPrefix = try Self.refusing(.invalid) {
      try BlockRules.check(seconds: seconds)
      return try BlockRules.network(request.network)
    }
    let configuration: Configuration = context.board.configuration
    guard !configuration.listeners.isEmpty else {
      throw Refusal(
        .conflict, "no listener of the balancer takes clients here, so a block has no effect (use a firewall)")
    }
    let entry: Block = try Self.refusing(.conflict) {
      try blocks.checkProtection(of: network)
      return try blocks.change {
        try $0.block(network, seconds: seconds, author: request.by ?? "an operator", now: now)
      }
    }
    record("client_blocked", entry, "blocked for \(Quantities.text(.seconds(seconds))) by \(entry.author)")
    var answer: APIBlockAnswer = await commit(entry, exchange)
    answer.until = Self.time(entry.until)
    let senders: [AddressPrefix] = (configuration.listeners + (context.plan.balancer?.listeners ?? []))
      .flatMap(\.proxySenders).filter(\.isDefault).flatMap(\.networks)
    if senders.contains(where: { $0.contains(network.address) || network.contains($0.address) }) {
      answer.warnings.append("it may still send PROXY headers for other clients (list the senders in proxy_from)")
    }
    if !configuration.directListeners.isEmpty {
      answer.warnings.append("listeners in direct mode still serve this client (use a firewall for those)")
    }
    return answer
  }

  /// A missing block is no error, because fail2ban lifts its bans at about the time of their expiry.
  private func unblock(_ request: APIUnblockRequest, _ exchange: BlockExchange?) async throws -> APIBlockAnswer {
    let network: AddressPrefix = try Self.refusing(.invalid) { try BlockRules.network(request.network) }
    let asked: BlockExchange.Outcomes = blocks.list[network] == nil ? await exchange?.fetch(network) ?? [] : []
    let now: Int64 = blocks.now
    var answer: APIBlockAnswer = APIBlockAnswer(network: network.shortText)
    let lift = blocks.change { $0.lift(network, author: request.by ?? "an operator", now: now) }
    if let lift {
      if lift.wasActive { record("client_unblocked", lift.entry, "lifted by \(lift.entry.author)") }
      answer = await commit(lift.entry, exchange)
    } else {
      // Without an entry, nothing can tell a member later.
      answer = Self.answer(network, asked.filter { $0.outcome != nil })
      answer.warnings += asked.filter { $0.outcome == nil }.map { "\($0.member) is down, and could not be asked" }
    }
    answer.changed = lift?.wasActive ?? false
    if let wider: Block = blocks.list.block(covering: network) {
      answer.warnings.append("the block of \(wider.network.shortText) still covers \(network.shortText)")
    }
    return answer
  }

  private func commit(_ entry: Block, _ exchange: BlockExchange?) async -> APIBlockAnswer {
    async let others = exchange?.spread(entry) ?? []
    let own: NodeBlocks.Outcome = await blocks.commit([entry])
    return Self.answer(entry.network, await [(context.plan.node, own)] + others)
  }

  private static func answer(_ network: AddressPrefix, _ outcomes: BlockExchange.Outcomes) -> APIBlockAnswer {
    var answer: APIBlockAnswer = APIBlockAnswer(network: network.shortText)
    for (member, outcome) in outcomes {
      if outcome == nil { answer.pending.append(member.text) }
      if let failure: String = outcome?.failure { answer.failed.append("not in effect on \(member): \(failure)") }
      if let cause: String = outcome?.unsaved {
        answer.warnings.append("not saved on \(member): \(cause) (its agent keeps retrying)")
      }
    }
    return answer
  }

  private func record(_ kind: String, _ entry: Block, _ cause: String) {
    let count: Int = changeCount.withLock {
      $0 += 1
      return $0
    }
    if count <= Self.largestEventCount { context.controls.record(kind, subject: entry.network.shortText, cause: cause) }
    guard count == 1 else { return }
    Task { [self] in
      try? await Task.sleep(for: Self.eventWindow)
      let untold: Int = changeCount.withLock { exchange(&$0, with: 0) } - Self.largestEventCount
      guard untold > 0 else { return }
      context.controls.record(
        "blocks_changed", subject: context.plan.node.text,
        cause: "\(untold) further blocks and lifts; `afloat blocks` lists those in effect")
    }
  }

  private static func time(_ milliseconds: Int64) -> APITime { APITime(unixNanoseconds: milliseconds * 1_000_000) }

  private static func refusing<Value>(_ kind: Refusal.Kind, _ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let error as BlockError { throw Refusal(kind, error.description) }
  }
}
