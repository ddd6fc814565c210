// The facts that a hook gets besides its name.

package struct HookContext: Hashable, Sendable {
  /// This node's term while it leads, else the newest term that it has sealed.
  package var term: Term?
  /// The hook is part of a handover, so the replicas can still receive everything.
  package var isPlanned: Bool
  /// The password with which replicas sign in at the leader.
  package var secret: String
  package var isPaused = false
  /// The node leads, or is about to. Only then may a check write.
  package var isLeading = false
  /// The last term that began with `--accept-loss`.
  package var lossAccepted: Term?
  /// See `ServiceRecord.firstTerm`.
  package var firstTerm: Term?

  /// Of `demote`: see `LocalCopy.isStopPatient`.
  package var isPatient = false
  /// Of `rebuild`: an operator has asked for a full copy.
  package var isReinit = false
  /// Of `rebuild`: an operator has given up the writes that were made here outside the service's terms.
  package var mayDiscard = false
  /// Of `demote`: the lease has ended, and no successor is known. This database may lead again, so it stops in order.
  package var isFenced: Bool = false
  /// Of `promote`: the previous leader's `CopyReport.transfer`.
  package var transfer = ""

  package init(term: Term? = nil, isPlanned: Bool = false, secret: String = "") {
    self.term = term
    self.isPlanned = isPlanned
    self.secret = secret
  }
}

/// An operator's command for the database of one node.
package enum MemberCommand: String, Hashable, Codable, Sendable {
  case restart, reinit
}

extension HookContext {
  /// For the hook that the node has just started.
  package init(of node: ServiceNode) {
    self.init(term: node.knownTerm, isPlanned: node.isHandingOver, secret: node.secret)
    (isPaused, isReinit, mayDiscard) = (node.isPaused, node.copy.command == .reinit, node.copy.mayDiscard)
    (lossAccepted, firstTerm) = (node.voter.record?.lossAccepted, node.voter.record?.firstTerm)
    isFenced = node.mustDemote && !HookChoice.isDeposed(node)
    isPatient = node.copy.isStopPatient
    if case .leading(let leadership) = node.phase {
      isLeading = true
      if !leadership.isPromoted { transfer = node.transfer?.payload ?? "" }
    }
  }
}
