// A replica that has writes which its leader lost remembers that on its disk. The leader may soon remove the WAL that shows it.

internal import Kernel
internal import Primitives
internal import Services

extension DebianCluster {
  /// Two lines: the leader, and the last term of the data here.
  private var aheadFile: String { "\(configuration)/afloat.ahead" }

  func localReplica(_ report: CopyReport) -> LocalReplica? {
    report.history.map { LocalReplica($0, wal, isDelayed: report.isDelayed, lossAccepted: terms.lossAccepted) }
  }

  /// True until an operator accepts the loss, or another node leads.
  func isAhead(of leader: Peer) -> Bool {
    let noted = lines(of: aheadFile)
    guard noted.count == 2, noted[0] == leader.name.text, let term = Term(noted[1]) else { return false }
    return terms.lossAccepted.map { $0 <= term } ?? true
  }

  /// Returns the relation that counts.
  func remember(_ relation: LocalReplica.Relation, of replica: LocalReplica, to leader: Peer) -> LocalReplica.Relation {
    if relation == .ahead, let term = replica.history.stretches.compactMap(\.term).last {
      _ = try? write(aheadFile, "\(leader.name)\n\(term)\n", mode: 0o644)
    }
    if relation == .canFollow, replica.history.applied == session.unreplayableAt { return .tooOld }
    return relation != .canFollow && isAhead(of: leader) ? .ahead : relation
  }

  func forgetBeingAhead() {
    if Files.exists(aheadFile) { try? Files.remove(aheadFile) }
  }
}
