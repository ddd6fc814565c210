// The shares of clients that the balancer itself has failed or refused, before a trial and during it.

package import Control

package struct ErrorRate: Sendable {
  fileprivate enum Kind: CaseIterable {
    case failed, refused

    /// The share must rise by this much. Where scanners cause refusals, they come in bursts.
    func margin(over share: Double) -> Double { self == .failed ? 0.02 : min(0.25, 0.05 + 2 * share) }
    /// An earlier outage is no usual share of failures, but probes may be all that a standby ever sees.
    var highestUsualShare: Double { self == .failed ? 0.1 : 1 }
  }

  package struct Count: Sendable {
    private static let failures = [
      "queue_full", "queue_late", "no_server", "sorry_site", "connect_failed", "connect_late", "server_closed",
      "server_late", "server_malformed", "server_handshake_failed", "server_without_streams", "no_revocation_list",
      "connection_limit",
    ]
    private static let handshakes = [
      "handshake_failed", "certificate_refused", "certificate_missing", "no_certificate",
    ]

    /// By listener, since a trial may remove one.
    private var listeners: [String: (total: UInt64, errors: [Kind: UInt64])] = [:]

    package init(_ figures: BalancerFigures?) {
      for one in figures?.listeners ?? [] {
        func sum(_ endings: [String]) -> UInt64 { endings.reduce(0) { $0 + one.endings[$1, default: 0] } }
        let failed = max(sum(Self.failures), one.auth?["failed"] ?? 0)
        let errors = [Kind.failed: failed, .refused: max(one.refused, sum(Self.handshakes))]
        listeners[one.name] = (max(one.requests, one.accepted), errors)
      }
    }

    /// Static routes refuse by 403 and 404, which no listener counts.
    init(_ figures: BalancerFigures?, staticRoutes: Set<String>) {
      for route in figures?.routes ?? [] where staticRoutes.contains(route.name) {
        listeners[route.name] = (route.requests, [.refused: route.responses.dropFirst(3).first ?? 0])
      }
    }

    /// Other connections would dilute the share: those to a plain port, probes, and those that a client resets in the handshake.
    init(handshakesOf figures: BalancerFigures?) {
      for one in figures?.listeners ?? [] where one.handshakes != nil {
        let failed = one.endings["handshake_failed", default: 0]
        listeners[one.name] = ((one.handshakes ?? [:]).values.reduce(failed, +), [.refused: failed])
      }
    }

    /// The servers' own 4xx and 5xx responses, in one pool or in all.
    init(_ figures: BalancerFigures?, pool name: String?) {
      for pool in figures?.pools ?? [] where pool.name == name ?? pool.name {
        let responses = pool.traffic.responses
        listeners[pool.name] = (responses.reduce(0, +), [.refused: responses.dropFirst(3).reduce(0, +)])
      }
    }

    var total: UInt64 { listeners.values.reduce(0) { $0 + $1.total } }

    fileprivate func since(_ earlier: Self, _ kind: Kind) -> (errors: UInt64, share: Double) {
      var (total, errors): (UInt64, UInt64) = (0, 0)
      for (name, counted) in listeners {
        let now = (total: counted.total, errors: counted.errors[kind] ?? 0)
        var before = (total: earlier.listeners[name]?.total ?? 0, errors: earlier.listeners[name]?.errors[kind] ?? 0)
        // The balancer has restarted.
        if before.total > now.total || before.errors > now.errors { before = (0, 0) }
        (total, errors) = (total + now.total - before.total, errors + now.errors - before.errors)
      }
      return (errors, Double(errors) / Double(max(1, total, errors)))
    }
  }

  /// Fewer errors are no jump, whatever their share.
  private static let fewestErrors: UInt64 = 10
  private static let fewestDoubtfulErrors: UInt64 = 3

  private let start: Count
  private var shares: [Kind: Double] = [:]

  /// Refusals count only in a trial that can cause them.
  package init(from first: Count, to second: Count, countsRefusals: Bool = false, highestShare: Double = 1) {
    start = second
    for kind in Kind.allCases where kind == .failed || countsRefusals {
      // One second can miss a low, steady rate, which the balancer's whole life shows.
      shares[kind] = max(
        second.since(first, kind).share, min(second.since(Count(nil), kind).share, kind.highestUsualShare))
      shares[kind] = shares[kind].map { min($0, highestShare) }
    }
  }

  /// Whether more than half of the clients have been refused since the start.
  func refusesMost(_ count: Count) -> Bool { count.since(start, .refused).share > 0.5 }

  /// A quiet site that used to work has served none of its few clients. One success would clear the doubt.
  package func doubt(about count: Count) -> String? {
    guard start.total >= Self.fewestDoubtfulErrors else { return nil }
    for kind in Kind.allCases where shares[kind, default: 1] < 0.05 {
      let (errors, share) = count.since(start, kind)
      guard errors >= Self.fewestDoubtfulErrors, share >= 1 else { continue }
      return
        "\(errors) requests have failed, and none has succeeded (if this is expected, skip the trial with --watch 0)"
    }
    return nil
  }

  /// Nil unless a share has doubled, and has risen by more than its margin.
  package func jump(to count: Count, subject: String = "the balancer") -> String? {
    for kind in Kind.allCases {
      let (errors, now) = count.since(start, kind)
      guard let share = shares[kind], errors >= Self.fewestErrors, now > 2 * share + kind.margin(over: share) else {
        continue
      }
      return
        "\(subject) has \(kind == .failed ? "failed to serve" : "refused") \(errors) clients, "
        + "a rate of \(Int(now * 100))%, up from \(Int(share * 100))% before the change "
        + "(if this is expected, skip the trial with --watch 0)"
    }
    return nil
  }
}
