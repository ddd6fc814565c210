// Notices that requests which succeeded before a trial no longer do, although nothing counts as an error yet.
// A server may accept requests and never respond, and an authentication server may refuse everybody.

package import Control

package struct LostSuccesses: Sendable {
  private typealias Tally = (attempts: Double, successes: Double)

  private enum Subject: Hashable {
    case pool(String)
    case listener(String)
    case signIn(listener: String)
    /// A request succeeds with a status below 400.
    case access(listener: String)
    /// Ended connections in mode tcp. One succeeds if its server has sent anything.
    case tunnels(listener: String)
  }

  private static let smallestSample: Double = 20
  private let start: [Subject: Tally]

  /// Watches the named pools, listeners and listeners' sign-ins, where most attempts succeeded between the two snapshots.
  package init(
    from first: BalancerFigures?, to second: BalancerFigures?, pools: Set<String>, listeners: Set<String>,
    signIns: Set<String>, tunnels: Set<String> = [], guarded: Set<String> = []
  ) {
    var watched = Set(pools.map(Subject.pool) + listeners.map(Subject.listener) + signIns.map(Subject.signIn))
    watched.formUnion(tunnels.map(Subject.tunnels) + guarded.map(Subject.access))
    let before = Self.tallies(first)
    start = Self.tallies(second).filter { subject, now in
      guard watched.contains(subject), let earlier = before[subject] else { return false }
      return now.successes - earlier.successes > (now.attempts - earlier.attempts) / 2
    }
  }

  /// Nil unless fewer than a fifth of some subject's attempts have succeeded since the start.
  package func problem(_ figures: BalancerFigures?) -> String? {
    Self.tallies(figures).compactMap { subject, now -> String? in
      guard let earlier = start[subject] else { return nil }
      let (attempts, successes) = (now.attempts - earlier.attempts, now.successes - earlier.successes)
      guard attempts >= Self.smallestSample, successes < attempts / 5 else { return nil }
      let words: String =
        switch subject {
        case .pool(let name): "pool \(name) has responded to"
        case .listener(let name): "listener \(name) has responded to"
        case .tunnels(let name): "the servers of listener \(name) have responded to"
        case .access(let name): "listener \(name) has served"
        case .signIn(let name): "the authentication of listener \(name) has admitted"
        }
      let unit: String = if case .tunnels = subject { "connections" } else { "requests" }
      return
        "\(words) only \(Int(successes)) of \(Int(attempts)) \(unit) (if this is expected, skip the trial with --watch 0)"
    }.min()
  }

  private static func tallies(_ figures: BalancerFigures?) -> [Subject: Tally] {
    var all: [Subject: Tally] = [:]
    for pool in figures?.pools ?? [] {
      // A server's own counters start anew with its address.
      let (responses, open) = (
        Double(pool.traffic.responses.reduce(0, +)), pool.servers.reduce(0) { $0 + $1.connections }
      )
      all[.pool(pool.name)] = (responses + Double(open + pool.waiting), responses)
    }
    for listener in figures?.listeners ?? [] {
      // A block ends its client's requests and tunnels without a response.
      let blocked: Double = Double(listener.endings["blocked", default: 0])
      all[.listener(listener.name)] = (
        Double(listener.requests) - blocked, Double(listener.traffic.responses.reduce(0, +))
      )
      all[.access(listener: listener.name)] = (
        Double(listener.traffic.responses.reduce(0, +)), Double(listener.traffic.responses.prefix(3).reduce(0, +))
      )
      all[.tunnels(listener: listener.name)] = (
        Double(listener.traffic.total.count) - blocked, Double(listener.traffic.firstByte.count)
      )
      guard let results = listener.auth else { continue }
      all[.signIn(listener: listener.name)] = (
        Double(results.values.reduce(0, +)), Double(results["admitted", default: 0])
      )
    }
    return all
  }
}
