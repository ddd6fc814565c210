// A node's part in noticing writes that the leader lacks: it stores the watermark, and keeps a replica that has such writes.

internal import Primitives

extension ServiceNode {
  /// The leader sends the watermark after this many checks.
  private static let checksPerWatermark: Int64 = 3

  /// This node knows of writes that the present leader has lost. Its replica stays untouched until an operator chooses.
  package var knowsLostWrites: Bool {
    guard let chosen, chosen.record.leader != me else { return false }
    if let watermark, chosen.lacks(watermark) { return true }
    guard let report = copy.report, !report.isStreaming else { return false }
    return report.isAhead
      || (copy.divergedFrom == chosen.record.leader && report.history.map(chosen.record.hasLostEntries) ?? false)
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
    if case .leading(let leadership) = phase, leadership.isOpen { return false }
    guard let record = voter.record, record.leader == me, let history = copy.report?.history else {
      return false
    }
    if copy.report?.isRolledBack == true { return true }
    guard let watermark, record.honours(watermark) else { return history.identity != record.history.identity }
    return !history.contains(watermark)
  }

  /// This replica has acknowledged writes that it no longer has.
  package var lacksOwnAcknowledgements: Bool {
    guard let watermark, watermark.term == voter.record?.term, let history = copy.report?.history else { return false }
    return watermark.holders?.contains(me) == true && !history.contains(watermark)
  }

  /// A restored primary soon writes past the watermark, so the finding holds for as long as its process runs in that term.
  mutating func latchRollback() {
    guard let report = copy.report, report.role == .leader, let term = voter.record?.term else { return }
    if isRolledBack { rolledBack = (report.start, term) }
    copy.report?.isRolledBack = rolledBack.map { $0 == (report.start, term) } ?? false
  }

  /// The running database process has led under this record, so its disk has not been replaced.
  func knowsProcess(_ record: ServiceRecord) -> Bool {
    guard let start = copy.report?.start else { return false }
    return promoted.map { $0 == (start, record.term) } ?? false
      || (watermark?.term == record.term && watermark?.start == start)
  }

  mutating func spreadWatermark(_ leadership: Leadership, _ now: Instant) {
    guard now >= watermarkAt, let position = leadership.acknowledged else { return }
    watermarkAt = now + setup.every * Self.checksPerWatermark
    var next = Watermark(term: leadership.record.term, position: position)
    next.start = copy.report?.start
    next.holders = copy.flushed.filter { $0.value >= position }.keys.sorted()
    raiseWatermark(to: next)
    tell(.acknowledged(next))
  }

  /// A watermark that the accepted leader lacks stays, because it is the evidence of the loss.
  mutating func raiseWatermark(to next: Watermark) {
    guard let accepted = voter.accepted, accepted.record.term == next.term else { return }
    if let watermark {
      guard watermark.term == next.term ? watermark.position < next.position : !accepted.lacks(watermark) else {
        return
      }
    }
    watermark = next
    effects.append(.remember(next))
  }

  /// A later record of an older release would no longer say that the loss was accepted.
  mutating func dropWatermark(voidedBy record: ServiceRecord) {
    guard let watermark, !record.honours(watermark) else { return }
    self.watermark = nil
    effects.append(.remember(nil))
  }

  /// An operator has named the node whose data counts.
  mutating func choose(_ node: NodeName, acceptsLoss: Bool, _ now: Instant) {
    firstLeader = node
    self.acceptsLoss = acceptsLoss
    choiceEnds = now + Self.choiceLifetime
    if node == me { restsUntil = min(restsUntil, now) }
    if acceptsLoss, case .leading = phase, standbys.needChoice(now) { stand(now) }
  }
}
