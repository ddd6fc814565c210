// One node's evidence of writes that are lost, or that a rebuild would lose: its data, its watermark and the record.

internal import Primitives

package struct LossEvidence {
  private let me: NodeName
  private let voter: RecordVoter
  private let chosen: StampedRecord?
  private let watermark: Watermark?
  private let copy: LocalCopy
  private let isServing: Bool
  private let setup: ServiceSetup

  init(of node: ServiceNode) {
    (me, voter, chosen, watermark, copy) = (node.me, node.voter, node.chosen, node.watermark, node.copy)
    setup = node.setup
    isServing = if case .leading(let leadership) = node.phase { leadership.isOpen } else { false }
  }

  /// This node knows of writes that the present leader has lost. Its replica stays untouched until an operator chooses.
  package var knowsLostWrites: Bool {
    guard let chosen, chosen.record.leader != me else { return false }
    if let watermark, chosen.lacks(watermark) { return true }
    guard let report = copy.report, !report.isStreaming else { return false }
    return report.isAhead || hasLostEntries == true
  }

  /// Only the leader's mark will show whether it has all entries of this diverged replica, which stays untouched until then.
  var awaitsLeadersMark: Bool { hasLostEntries == nil }

  private var hasLostEntries: Bool? {
    // Data with a later mark has diverged for that reason, and this record is outdated.
    guard let chosen, copy.divergedFrom == chosen.record.leader, let history = copy.report?.history,
      history.predates(chosen.stamp.term), chosen.record.hasLostEntries(of: history)
    else { return false }
    // Another candidate's mark explains the divergence too, and a running leader has written on since its record.
    guard history.stretches.last?.term?.node != chosen.record.leader, let running = copy.leaderHistory else {
      return true
    }
    if running.predates(chosen.record.term) { return nil }
    var marked: ServiceRecord = chosen.record
    marked.history = running
    return marked.hasLostEntries(of: history)
  }

  /// Users wrote to the data here outside the service's terms, and the leader lacks that. It stays until an operator chooses.
  package var hasOwnWrites: Bool {
    guard let record = chosen?.record, record.leader != me, let report = copy.report, !report.isStreaming,
      let history = report.history, !copy.mayDiscard
    else { return false }
    if let said = report.hasOwnWrites { return said }
    // Without the hook's word, all diverged data counts that no leader of this record has written.
    return copy.divergedFrom == record.leader && report.holdsUserData && history.applied > 0
      && record.firstTerm.map(history.predates) ?? false
  }

  /// This node led last, and its data is older than writes that it acknowledged.
  package var isRolledBack: Bool {
    guard !isServing, let record = voter.record, record.leader == me, let history = copy.report?.history else {
      return false
    }
    if copy.report?.isRolledBack == true { return true }
    guard let watermark, record.honours(watermark) else { return history.identity != record.history.identity }
    return !history.contains(watermark)
  }

  /// The reason why this node cannot prove its data. Unlike a candidate's shortage, it also holds between two candidacies.
  package var missingProof: Shortage? {
    guard !setup.stopsWithLease, let record: ServiceRecord = voter.record else { return nil }
    if record.predatesRecovery(of: setup.voters) { return .recovered }
    guard record.leader == me, record.needsConfirmation(afterBoot: setup.boot) else { return nil }
    return .unconfirmed(record.commitRule.copies)
  }

  /// This replica has acknowledged writes that it no longer has.
  package var lacksOwnAcknowledgements: Bool {
    guard let watermark, watermark.term == voter.record?.term, let history = copy.report?.history else { return false }
    return watermark.holders?.contains(me) == true && !history.contains(watermark)
  }
}
