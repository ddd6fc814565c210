// The share of clients that the balancer itself has failed, before a trial and during it.

package import Control

package struct ErrorRate: Sendable {
  package struct Count: Sendable {
    private static let causes = [
      "queue_full", "queue_late", "no_server", "sorry_site", "connect_failed", "connect_late", "server_closed",
      "server_late",
      "server_malformed", "server_handshake_failed", "server_without_streams", "no_revocation_list",
      "connection_limit",
    ]

    /// By listener, since a trial may remove one.
    fileprivate var listeners: [String: (total: UInt64, errors: UInt64)] = [:]

    package init(_ figures: BalancerFigures?) {
      for one in figures?.listeners ?? [] {
        listeners[one.name] = (
          max(one.requests, one.accepted), Self.causes.reduce(0) { $0 + one.endings[$1, default: 0] }
        )
      }
    }

    var total: UInt64 { listeners.values.reduce(0) { $0 + $1.total } }

    fileprivate func since(_ earlier: Self) -> (errors: UInt64, share: Double) {
      var (total, errors): (UInt64, UInt64) = (0, 0)
      for (name, now) in listeners {
        let before =
          earlier.listeners[name].flatMap { $0.total <= now.total && $0.errors <= now.errors ? $0 : nil } ?? (
            total: 0, errors: 0
          )
        (total, errors) = (total + now.total - before.total, errors + now.errors - before.errors)
      }
      return (errors, Double(errors) / Double(max(1, total, errors)))
    }
  }

  /// Fewer errors are no jump, whatever their share.
  private static let fewestErrors: UInt64 = 10
  private static let margin = 0.02
  private static let highestUsualShare = 0.1

  private let start: Count
  private let share: Double

  package init(from first: Count, to second: Count) {
    // One second can miss a low, steady rate, which the balancer's whole life shows.
    (start, share) = (
      second, max(second.since(first).share, min(second.since(Count(nil)).share, Self.highestUsualShare))
    )
  }

  /// Nil unless the share has doubled, and has risen by more than the margin.
  package func jump(to count: Count) -> String? {
    let (errors, now) = count.since(start)
    guard errors >= Self.fewestErrors, now > 2 * share + Self.margin else { return nil }
    return "the balancer has failed \(errors) clients, which is \(Int(now * 100))% against \(Int(share * 100))% before"
  }
}
