// A node's part in noticing writes that the leader lacks: it stores the watermark, and keeps a replica that has such writes.

internal import Primitives

extension ServiceNode {
  /// The leader sends the watermark after this many checks.
  private static let checksPerWatermark: Int64 = 3

  package var evidence: LossEvidence { LossEvidence(of: self) }

  /// A restored primary soon writes past the watermark, so the finding holds for as long as its process runs in that term.
  mutating func latchRollback() {
    guard let report = copy.report, let term = voter.record?.term else { return }
    if report.role == .leader, evidence.isRolledBack { rolledBack = (report.start, term) }
    if report.role == .follower, rolledBack?.start == nil, !report.start.isEmpty { rolledBack?.start = report.start }
    guard report.role == .leader || report.role == .follower else { return }
    copy.report?.isRolledBack = rolledBack.map { $0 == (report.start, term) } ?? false
  }

  /// A demotion restarts the database on the same data, so the finding passes to the next process.
  mutating func carryRollbackOver() {
    if copy.report?.isRolledBack == true, voter.record?.leader == me { rolledBack?.start = nil }
  }

  /// The running database process has led under this record, so its disk has not been replaced.
  func knowsProcess(_ record: ServiceRecord) -> Bool {
    guard let start = copy.report?.start else { return false }
    return promoted.map { $0 == (start, record.term) } ?? false
      || (watermark?.term == record.term && watermark?.start == start)
  }

  mutating func spreadWatermark(_ leadership: Leadership, _ now: Instant) {
    guard now >= watermarkAt || leadership.mustRaise(watermark), let position = leadership.acknowledged else { return }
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

  /// The watermark must not come back into force if a later record does not mention the accepted loss.
  mutating func dropWatermark(voidedBy record: ServiceRecord) {
    guard let watermark, !record.honours(watermark) else { return }
    self.watermark = nil
    effects.append(.remember(nil))
  }
}
