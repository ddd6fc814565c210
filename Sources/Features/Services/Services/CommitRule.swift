// Which copies must have a write before its client is told that it is there.

package import Primitives

package struct CommitRule: Hashable, Sendable {
  /// Sorted, without the leader.
  package var copies: [NodeName]
  /// So many of them, whichever.
  package var acknowledgements: Int

  package init(copies: [NodeName], acknowledgements: Int) {
    self.copies = copies.sorted()
    self.acknowledgements = acknowledgements
  }

  /// How many of `others` must have a write, so that this rule holds as well.
  private func needs(of others: [NodeName]) -> Int {
    acknowledgements == 0 ? 0 : acknowledgements + others.count { !copies.contains($0) }
  }

  /// One rule that implies both, as databases know only one. Of several it takes the one that can spare most copies, and of
  /// those the one nearest to `next`.
  package func and(_ next: CommitRule) -> CommitRule {
    let common = copies.filter(next.copies.contains)
    let all = copies + next.copies.filter { !copies.contains($0) }
    var best = CommitRule(copies: all, acknowledgements: max(needs(of: all), next.needs(of: all)))
    for some in [copies, common, next.copies] {
      let rule = CommitRule(copies: some, acknowledgements: max(needs(of: some), next.needs(of: some)))
      if rule.spare >= max(best.spare, 0) { best = rule }
    }
    return best
  }

  private var spare: Int { copies.count - acknowledgements }

  /// Whether `copies` with what each has flushed satisfy the rule for all up to `mark`.
  package func holds(upTo mark: UInt64, flushed: [NodeName: UInt64]) -> Bool {
    copies.count { flushed[$0].map { $0 >= mark } ?? false } >= acknowledgements
  }
}
