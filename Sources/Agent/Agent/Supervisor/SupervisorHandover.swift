// Planned handovers: the balancer quietens a VIP before the elector swaps it, and serves again afterwards; and the moves that
// operators wait for.

internal import APIModel
internal import AgentKit
internal import Control
internal import Glibc
internal import Kernel
internal import Logging
package import Primitives

/// VIPs whose clients the balancer was asked to part with.
package struct Handovers {
  private struct Handover {
    var vip: String
    /// As they were then: the VIP may have others after a reload, or be none any more.
    var addresses: [IPAddress]
    /// Still to be answered by the balancer.
    var awaited: Bool
    var expires: Instant
    /// The VIP has been handed over already.
    var isParting = false
  }
  package init() {}

  private var byToken: [UInt64: Handover] = [:]
  private var nextToken: UInt64 = 1
  /// The elector keeps the connections of a VIP that has moved for this long.
  var partingTime = TimeSpan.zero

  package var isEmpty: Bool { byToken.isEmpty }
  package var nextExpiry: Instant { byToken.values.map(\.expires).min() ?? .distantFuture }

  /// A token for the balancer. `expires`: when the VIP is served again if nothing is heard of it by then.
  package mutating func begin(
    _ vip: String, addresses: [IPAddress], expires: Instant, isParting: Bool = false
  ) -> UInt64 {
    defer { nextToken += 1 }
    byToken[nextToken] = Handover(
      vip: vip, addresses: addresses, awaited: !isParting, expires: expires, isParting: isParting)
    return nextToken
  }

  /// The VIP has been handed over, and the balancer still parts with its clients.
  package func isParting(_ vip: String) -> Bool { byToken.values.contains { $0.vip == vip && $0.isParting } }

  /// The VIP that may be swapped now; nil for a token that is not awaited (any more).
  package mutating func quietened(_ token: UInt64) -> String? {
    guard let handover = byToken[token], handover.awaited else { return nil }
    byToken[token]?.awaited = false
    return handover.vip
  }

  /// The VIP was lost, or stays: the addresses that the balancer had been told to quieten.
  package mutating func finish(_ vip: String) -> [IPAddress] {
    let ended = byToken.filter { $0.value.vip == vip }
    for token in ended.keys { byToken[token] = nil }
    return Set(ended.values.flatMap(\.addresses)).sorted()
  }

  /// All that was quietened, whatever became of the VIPs.
  package var addresses: [IPAddress] { byToken.values.flatMap(\.addresses) }

  /// VIPs of which nothing was heard in time.
  package func expire(_ now: Instant) -> [String] { byToken.values.filter { now >= $0.expires }.map(\.vip) }

  /// The balancer is gone, its connections with it: everything that waits for it may be swapped.
  package mutating func abandonQuietening() -> [String] {
    let vips = byToken.values.filter(\.awaited).map(\.vip)
    for token in byToken.keys { byToken[token]?.awaited = false }
    return vips
  }
}

extension SupervisorLoop {
  func startHandover(vip: String, to: NodeName, deadline: TimeSpan) {
    let addresses = plan.addresses(of: vip)
    guard balancer.isReady, !addresses.isEmpty else { return tellElector(.handoverReady(vip: vip)) }
    let token = handovers.begin(vip, addresses: addresses, expires: Clock.monotonic + deadline + .seconds(1))
    tellBalancer(.quieten(token: token, addresses: addresses, deadline: deadline))
    logger.debug("handing \(vip) over to \(to)")
  }

  /// The VIP is elsewhere; its connections here are to end when their requests do.
  func partWithConnections(vip: String, deadline: TimeSpan) {
    let addresses = plan.addresses(of: vip)
    guard balancer.isReady, !addresses.isEmpty else { return }
    let token = handovers.begin(
      vip, addresses: addresses, expires: Clock.monotonic + deadline + .seconds(1), isParting: true)
    tellBalancer(.quieten(token: token, addresses: addresses, deadline: deadline))
  }

  /// An earlier move has left these connections alone, and busy ones would hold up a drain for minutes.
  func partWithKeptConnections() {
    for vip in supervisor.board.view.keptVIPs where !handovers.isParting(vip) {
      partWithConnections(vip: vip, deadline: handovers.partingTime)
    }
  }

  /// Serves a VIP's addresses again, if they had been quietened.
  func resume(_ vip: String) {
    let addresses = handovers.finish(vip)
    if !addresses.isEmpty { tellBalancer(.resume(addresses: addresses)) }
  }

  func startMove(_ move: PendingMove) {
    let vip = move.request.vip
    guard let target = NodeName(move.request.to), plan.elector?.members.contains(where: { $0.name == target }) == true
    else { return move.refuse("there is no member \(move.request.to)", kind: .notFound) }
    guard plan.elector?.vips.contains(where: { $0.name == vip }) == true else {
      return move.refuse("there is no VIP \(vip)", kind: .notFound)
    }
    guard elector.isReady else {
      return move.refuse("the elector of this node is not running: \(elector.downBecause)", kind: .unavailable)
    }
    if moves.add(move) { tellElector(.move(vip: vip, to: target)) }
  }
}
