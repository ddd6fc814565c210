// Finds faults of this voter that show only beside the other voters: a smaller MTU, and servers that fail only here.

internal import Control
package import Primitives

package struct VoterView: Codable, Equatable, Sendable {
  /// Further servers are not compared.
  private static let maximumServerCount = 64

  /// By VIP: the MTU of its interface.
  var mtus: [String: Int]
  /// By pool.
  var down: [String: Set<String>] = [:]

  package init(mtus: [String: Int], states: SettledPools) {
    self.mtus = mtus
    let all = states.servers.flatMap { pool, servers in servers.filter { $0.state == .down }.map { (pool, $0.name) } }
    for (pool, server) in all.sorted(by: <).prefix(Self.maximumServerCount) { down[pool, default: []].insert(server) }
  }

  /// A full list may have left the server out.
  func isUp(_ server: String, in pool: String) -> Bool {
    down[pool]?.contains(server) != true && down.values.joined().count < Self.maximumServerCount
  }
}

package struct VoterComparison: Sendable {
  package enum Difference: Hashable, Sendable {
    case smallerMTU(vip: String, own: Int, largest: Int)
    case downOnlyHere(pool: String, server: String)
  }

  private static let viewsLast = TimeSpan.seconds(5)
  /// The voters' checks notice a change at different times.
  private static let gracePeriod = TimeSpan.seconds(10)

  private var others: [NodeName: (view: VoterView, at: Instant)] = [:]
  private var since: [Difference: Instant] = [:]

  package init() {}

  package mutating func hear(_ view: VoterView, from voter: NodeName, now: Instant) { others[voter] = (view, now) }

  /// The differences that have lasted. `own` is nil while this node has no check results.
  package mutating func compare(_ own: VoterView?, now: Instant) -> [Difference] {
    others = others.filter { now - $0.value.at < Self.viewsLast }
    var found: [Difference] = []
    for (vip, mtu) in own?.mtus ?? [:] {
      // One voter with jumbo frames among ordinary ones harms nobody.
      let larger = others.values.compactMap { $0.view.mtus[vip] }.filter { $0 > mtu }
      guard let largest = larger.max(), mtu < 1_500 || 2 * larger.count > others.count else { continue }
      found.append(.smallerMTU(vip: vip, own: mtu, largest: largest))
    }
    for (pool, servers) in own?.down ?? [:] {
      for server in servers where others.values.contains(where: { $0.view.isUp(server, in: pool) }) {
        found.append(.downOnlyHere(pool: pool, server: server))
      }
    }
    since = Dictionary(uniqueKeysWithValues: found.map { ($0, since[$0] ?? now) })
    return since.filter { now - $0.value >= Self.gracePeriod }.map(\.key)
  }
}
