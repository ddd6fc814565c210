// The objections to a member's drain that follow from the numbers of members, voters and servers. A member decides by its own
// knowledge, so it holds the `DrainTurn` meanwhile.

package import Control
package import Intents
package import Primitives

/// A reason to refuse a drain, unless it is forced.
package struct DrainObjection: Equatable, Sendable {
  package enum Kind: Sendable { case limit, noSuccessor, noMajority, lastServer, memberUnaware }

  package var kind: Kind
  package var cause: String
  package var remedy: String
  /// The effect of an override, if the cause does not name it.
  package var price: String?

  init(_ kind: Kind, _ cause: String, remedy: String, price: String? = nil) {
    (self.kind, self.cause, self.remedy, self.price) = (kind, cause, remedy, price)
  }
}

package struct DrainAdmission: Sendable {
  package struct Member: Sendable {
    package var name: NodeName
    package var alive: Bool
    package var mayHold: Bool

    package init(name: NodeName, alive: Bool, mayHold: Bool) {
      (self.name, self.alive, self.mayHold) = (name, alive, mayHold)
    }
  }

  package var members: [Member]
  package var drains: [NodeName: DrainIntent]
  package var maximumDraining: Int
  /// Of the node that is to be drained.
  package var losses: [PoolLoss]
  /// Empty where no VIP and no service needs a majority.
  package var voters: [NodeName] = []
  package var brokenLinks: Set<Set<NodeName>> = []

  package init(
    members: [Member], drains: [NodeName: DrainIntent], maximumDraining: Int, losses: [PoolLoss] = []
  ) {
    self.members = members
    self.drains = drains
    self.maximumDraining = maximumDraining
    self.losses = losses
  }

  package func objections(to node: NodeName) -> [DrainObjection] {
    var objections: [DrainObjection] = []
    let others = drains.keys.filter { $0 != node && members.map(\.name).contains($0) }.sorted()
    let left = members.filter { $0.name != node && $0.alive && $0.mayHold && drains[$0.name] == nil }.map(\.name.text)
    if others.count >= maximumDraining {
      let list = others.map(\.text).joined(separator: ", ")
      objections.append(
        DrainObjection(
          .limit,
          "\(list) \(others.count == 1 ? "is" : "are") draining or drained already, and cluster.max_draining is \(maximumDraining)",
          remedy: "undrain \(others[0]) first", price: price(left)))
    }
    if left.isEmpty {
      objections.append(
        DrainObjection(
          .noSuccessor, "no other node is alive and eligible for its VIPs", remedy: "bring another member back first",
          price: "clients will not be served"))
    }
    let present = members.filter { $0.alive && voters.contains($0.name) && drains[$0.name] == nil }.map(\.name)
    let hasMajority = present.contains { one in
      left.contains(one.text) && 2 * present.count { $0 != node && !brokenLinks.contains([one, $0]) } > voters.count
    }
    if present.contains(node), !hasMajority {
      let missing = voters.filter { !present.contains($0) }.map(\.text).shortList
      let remedy: String =
        2 * (present.count - 1) > voters.count
        ? "repair the links between them" : missing.isEmpty ? "add voters" : "bring \(missing) back"
      objections.append(
        DrainObjection(
          .noMajority, "the remaining voters would not form a majority", remedy: "\(remedy) first",
          price: "services and VIPs that need quorum will stop while \(node) is off"))
    }
    return objections + losses.compactMap(\.objection)
  }

  private func price(_ left: [String]) -> String {
    let holders =
      switch left.count {
      case 0: "no node would be left to hold the VIPs"
      case 1: "only \(left[0]) would be left to hold the VIPs"
      default: "\(left.count) nodes would be left to hold the VIPs"
      }
    return ([holders] + losses.map(\.price)).shortList
  }
}

extension VotersStatus {
  /// A drained member still votes, but a rolling run takes it away. So drained members count as absent here.
  package func obstacle(toRestartOf node: NodeName, drained: some Sequence<NodeName>) -> String? {
    let left: Int = Set(voters).subtracting(silent + uncounted + [node]).subtracting(drained).count
    guard voters.contains(node), 2 * left <= voters.count else { return nil }
    return
      "without \(node), \(left) of \(voters.count) voters are available, which is not a majority (see afloat status)"
  }
}
