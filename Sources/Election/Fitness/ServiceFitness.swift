// Applies the rule to a service, whose VIP goes with its leader. A beaten leader hands over to a member that beats it.

package import Primitives

package struct ServiceFitness: Sendable {
  /// The faults that have brought the service here. One that does so twice may follow the service, as an overloaded link does.
  private var memory: FaultMemory = FaultMemory()
  private var faultsOfLeader: Checks = Checks()

  package init() {}

  /// A service judges the rest by its own checks.
  private static var checks: Checks { Checks.paths.union(.access) }

  package static func beats(_ one: Grades, _ other: Grades, ignoring ignored: Checks = Checks()) -> Bool {
    var counted: Grades = Grades(bad: one.bad.intersection(Self.checks), good: one.good.intersection(Self.checks))
    counted.isAvailable = true
    return counted.beats(other, ignoring: ignored)
  }

  /// The members that beat this node, with the fewest faults first. The list is empty unless this node leads.
  package mutating func successors(of node: NodeName, among all: [NodeName: Grades], leader: NodeName?, now: Instant)
    -> [NodeName]
  {
    guard let leader, let own: Grades = all[node] else { return [] }
    guard leader == node else {
      faultsOfLeader = (all[leader]?.bad ?? Checks()).intersection(own.good).intersection(Self.checks)
      return []
    }
    memory.noteLoss(by: exchange(&faultsOfLeader, with: Checks()), now: now)
    let ignored: Checks = memory.distrusted(now: now)
    return all.filter { Self.beats($0.value, own, ignoring: ignored) }
      .map { ($0.value.bad.rawValue.nonzeroBitCount, $0.key) }.sorted { $0 < $1 }.map(\.1)
  }
}
