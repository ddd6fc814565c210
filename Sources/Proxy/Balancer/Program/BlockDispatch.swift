// Passes the agent's changes of the blocks to the workers, and collects their confirmations.

internal import Control
internal import Routing

struct BlockDispatch {
  private var builder: BlockFilterBuilder = BlockFilterBuilder()
  /// By token: the number of workers that have not confirmed it. A stuck worker ends the balancer, which bounds this table.
  private var waiting: [UInt64: Int] = [:]

  var filter: BlockFilter? { builder.filter }

  /// Nobody waits for token 0.
  mutating func pass(_ change: BlockChange, token: UInt64, to mailboxes: [Mailbox]) {
    builder.change(adding: change.added.networks, removing: change.removed.networks, exempt: change.exempt?.networks)
    if token != 0 { waiting[token] = mailboxes.count }
    let command: WorkerCommand = .blocks(
      builder.filter, isStricter: change.added.count > 0 || change.exempt != nil, token: token)
    for mailbox in mailboxes { mailbox.post(command) }
  }

  /// Nil until all workers have confirmed this token.
  mutating func confirm(_ token: UInt64) -> BalancerReport? {
    guard let count: Int = waiting[token] else { return nil }
    waiting[token] = count > 1 ? count - 1 : nil
    return count > 1 ? nil : .blocksTaken(token: token)
  }
}
