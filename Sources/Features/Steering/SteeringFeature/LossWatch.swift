// Finds sustained packet loss in the members' counts of missed heartbeats.

package import Control
package import Primitives

package struct LossWatch: Sendable {
  private struct History {
    var loss = 0.0
    var riseCount = 0
    var isLossy = false
  }

  private static let highLoss = 0.05
  private static let lowLoss = 0.02
  /// One outage stays in the figure for 256 heartbeats, but raises it only once.
  private static let sustainedRiseCount = 5

  /// By hearer and sender.
  private var histories: [[NodeName]: History] = [:]
  private var cleanLinks: Set<Set<NodeName>> = []
  package private(set) var lossyLinks: Set<Set<NodeName>> = []

  package init() {}

  /// `members` includes the dead ones, because heavy loss makes a member count as dead for moments.
  package mutating func follow(_ links: [LinkStatus], members: [NodeName]) {
    histories = histories.filter { $0.key.allSatisfy(members.contains) }
    (cleanLinks, lossyLinks) = (Set(links.map { [$0.hearer, $0.other] }), [])
    for link in links {
      let ends = [link.hearer, link.other]
      guard link.loss ?? 1 >= Self.lowLoss else {
        histories[ends] = nil
        continue
      }
      cleanLinks.remove(Set(ends))
      guard let loss = link.loss else { continue }
      var history = histories[ends] ?? History()
      if exchange(&history.loss, with: loss) < loss { history.riseCount += 1 }
      if loss >= Self.highLoss, history.riseCount >= Self.sustainedRiseCount { history.isLossy = true }
      if history.isLossy { lossyLinks.insert(Set(ends)) }
      histories[ends] = history
    }
  }

  /// It loses packets with most members, and two of those lose none between them.
  package func isToBlame(_ node: NodeName) -> Bool {
    let others = Set(lossyLinks.filter { $0.contains(node) }.joined()).subtracting([node])
    return others.count > cleanLinks.count { $0.contains(node) } && cleanLinks.contains { $0.isSubset(of: others) }
  }
}
