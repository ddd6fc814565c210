// The moves of VIPs that operators wait for.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

/// A move that somebody waits for.
struct PendingMove {
  /// How long the answer may take.
  static let patience = TimeSpan.seconds(3)

  let request: APIMoveRequest
  let reply: CheckedContinuation<APIMoveAnswer, any Error>
  let deadline = Clock.monotonic + PendingMove.patience
  /// When this node let go, on the wall clock of the elector's reports.
  var releasedUnixNanoseconds: Int64?
  var resetCount: Int?

  init(request: APIMoveRequest, reply: CheckedContinuation<APIMoveAnswer, any Error>) {
    self.request = request
    self.reply = reply
  }

  func refuse(_ why: String, kind: Refusal.Kind = .conflict) { reply.resume(throwing: Refusal(kind, why)) }

  func succeed(from: NodeName, gapNanoseconds: Int64?) {
    var answer = APIMoveAnswer(
      vip: request.vip, from: from.text, to: request.to,
      gapMilliseconds: gapNanoseconds.map { Double($0 / 1_000) / 1_000 })
    answer.reset = resetCount
    reply.resume(returning: answer)
  }
}

struct PendingMoves {
  /// By VIP.
  private var moves: [String: PendingMove] = [:]

  var nextDeadline: Instant { moves.values.map(\.deadline).min() ?? .distantFuture }

  /// False, after a refusal, if the VIP is being moved already.
  mutating func add(_ move: PendingMove) -> Bool {
    guard moves[move.request.vip] == nil else {
      move.refuse("\(move.request.vip) is already being moved")
      return false
    }
    moves[move.request.vip] = move
    return true
  }

  /// The caller answers it.
  mutating func take(_ vip: String) -> PendingMove? { moves.removeValue(forKey: vip) }

  mutating func refuseAll(_ why: String) { for move in exchange(&moves, with: [:]).values { move.refuse(why) } }

  /// The elector's own measure, if it gives one, ends a move.
  mutating func note(_ event: ElectorEvent, at node: NodeName) {
    guard moves[event.subject] != nil else { return }
    switch event.kind {
    case .vipLost: moves[event.subject]?.releasedUnixNanoseconds = event.unixNanoseconds
    case .connectionsEnded: moves[event.subject]?.resetCount = event.count
    case .handoverDone:
      moves.removeValue(forKey: event.subject)?.succeed(from: node, gapNanoseconds: event.steps["swap"])
    default: break
    }
  }

  /// Else the time from letting go to the first heartbeat that claims the VIP for the target.
  mutating func note(_ status: ElectorStatus, at node: NodeName) {
    for vip in status.vips {
      guard let move = moves[vip.name], let released = move.releasedUnixNanoseconds, let holder = vip.holder,
        holder.text == move.request.to
      else { continue }
      moves[vip.name] = nil
      let gap = vip.sinceUnixNanoseconds - released
      move.succeed(from: node, gapNanoseconds: gap >= 0 ? gap : nil)
    }
  }

  mutating func expire(_ now: Instant) {
    for (vip, move) in moves where now >= move.deadline {
      moves[vip] = nil
      move.refuse(
        move.releasedUnixNanoseconds == nil
          ? "\(vip) was not handed over within \(PendingMove.patience.milliseconds / 1_000) s; see afloat events"
          : "\(vip) was released, but \(move.request.to) has not confirmed the takeover yet; see afloat vips",
        kind: .unavailable)
    }
  }
}
