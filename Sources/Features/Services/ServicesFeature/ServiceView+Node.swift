// A node's part in a service, as operators see it.

internal import APIModel
internal import Control
internal import Primitives
internal import Services

extension ServiceView {
  init(_ name: String, of node: ServiceNode, isOpen: Bool, diskError: String?, hookError: String?, checkError: String) {
    let record = node.chosen?.record ?? node.voter.record
    let report = node.copy.report
    let phase: Phase =
      switch node.phase {
      case .following: .following
      case .standing: .standing
      case .leading: isOpen ? .leading : .promoting
      }
    let role: Role =
      switch report?.role {
      case _ where !node.setup.databases.contains(node.me): .witness
      case .leader: .leader
      case .follower: .follower
      case .stopped, nil: .stopped
      case .some(.none): .none
      }
    var shortage =
      node.shortage == .copies([node.me], missing: 1)
      ? "it is waiting for the health check of its own replica" : node.shortage?.words
    if role != .witness, let missing = node.evidence.missingProof, node.shortage ?? missing == missing {
      let condition: String = missing == .recovered ? "to continue with its data" : "if none will return"
      shortage = "\(missing.words) (\(condition), run afloat resume \(name) --from \(node.me) --accept-loss)"
    }
    if node.evidence.isRolledBack { shortage = Services.Shortage.restored.words }
    if phase == .promoting, role == .leader, report?.flushed.count ?? 0 < record?.acknowledgements ?? 0 {
      shortage = "it is waiting for a synchronous replica"
      if node.setup.keepsReplica, !node.setup.isStrict {
        shortage? += " (to continue without one, run afloat resume \(name) --from \(node.me) --accept-loss)"
      }
    }
    if node.waitsForReplica { shortage = "it is waiting for a synchronous replica, which strict mode requires" }
    // A running replica that is not healthy needs its own fix, whatever else has failed.
    let isUnhealthy =
      role == .follower && report?.isFit == false && !(hookError?.contains(report?.reason ?? "") ?? false)
    let causes = [diskError, shortage, hookError == nil || isUnhealthy ? report?.reason : nil, hookError]
    var reasons = causes.compactMap { $0 }.filter { !$0.isEmpty }
    if node.holdsForeignData {
      reasons.append(
        "its data is unrelated to the leader's, and Afloat does not overwrite it "
          + "(to make that node a replica, stop its agent and move the service's data directory aside)"
      )
    }
    if node.evidence.knowsLostWrites { reasons.append("it reports that the leader has lost writes") }
    if node.evidence.hasOwnWrites { reasons = ["it has writes that the leader lacks, so Afloat does not overwrite it"] }
    if let leader: NodeName = node.unfencedLeader {
      reasons.append(
        "it does not take over, because \(leader) may still run the service after removing it "
          + "(give all members the same configuration)")
    }
    if node.isRemoving { reasons.append("it has removed the service, and votes for no new leader") }
    if reasons.isEmpty, !checkError.isEmpty { reasons = [checkError] }
    self.init(
      name: name, phase: phase, role: role, term: record?.term.description, leader: record?.leader,
      position: report?.history?.end, isFit: report?.isFit == true && !node.holdsForeignData,
      isStreaming: report?.isStreaming ?? false,
      copies: record?.copies ?? [], acknowledgements: report?.commitsAlone == true ? 0 : record?.acknowledgements ?? 0,
      isPaused: node.overrides.knowsPause, reason: reasons.joined(separator: "; "), hook: node.copy.running?.words)
    // No check runs during a rebuild, so the report is from before it.
    if case .rebuild = node.copy.running { (isFit, isStreaming) = (false, false) }
    (knowsLostWrites, hasOwnWrites, holdsUserData) = (
      node.evidence.knowsLostWrites, node.evidence.hasOwnWrites, report?.holdsUserData
    )
    isRolledBack = node.evidence.isRolledBack || node.shortage == .restored || node.evidence.lacksOwnAcknowledgements
    if node.shortage?.isStale == true { isStale = true }
    if node.isRemoving, ProtocolLevel.floor < .numbered { isRenounced = true }
    isResuming = node.overrides.isResuming
    // An operator may keep a restored replica, although other nodes have more.
    if !node.setup.stopsWithLease, !node.evidence.lacksOwnAcknowledgements {
      lineage = report?.history.map(Lineage.init)
    }
    isDelayed = report?.isDelayed
    unreplayed = report?.history.map { $0.end - $0.applied }
    if phase == .leading, let report, let end = report.history?.end {
      connected = Dictionary(uniqueKeysWithValues: report.flushed.map { ($0.key.text, end - min(end, $0.value)) })
    }
  }
}
