// The report of the hook `check` about a node's own copy of a service's data.

package import Primitives

package struct CopyReport: Hashable, Sendable {
  package enum Role: String, Hashable, Sendable {
    /// `none`: there is no data at all.
    case leader, follower, stopped, none
  }
  package var role: Role
  /// Nil where it is not known: the database is stopped, is being cloned, or still replays after a restart.
  package var history: History?
  /// Somebody put data into it that Afloat must never overwrite.
  package var holdsUserData: Bool
  /// It could lead: exit status 0.
  package var isFit: Bool
  /// Which start of the database this is; another one may show writes that no copy has acknowledged.
  package var start: String
  /// Of a leader: the copies that are connected, and what each has flushed.
  package var flushed: [NodeName: UInt64]
  /// Of a follower: it receives from the node that it follows.
  package var isStreaming: Bool
  /// Why it is not fit.
  package var reason: String
  /// Of a leader: the process whose end is the end of the service.
  package var process: Int32?
  /// Of a leader: a setting has it acknowledge writes without its copies, as `reason` says.
  package var commitsAlone = false
  /// Of a leader: the end of a recent complete entry. Watermarks are taken from it.
  package var committed: UInt64?
  /// Of a leader: another server may have acknowledged writes in a replica's name, up to this end of a complete entry.
  package var required: UInt64?
  /// Of a leader: connected replicas that admit no connection themselves, so that no client would reach them as leaders.
  package var unreachable: Set<NodeName> = []
  /// Of a replica: it follows nobody, so no earlier leader can add to it.
  package var isDetached = false
  /// Of a replica: it holds replay back, so its promotion would take long.
  package var isDelayed = false
  /// Of a replica: a setting delays its replay, so it streams from a new leader only after that delay.
  package var hasReplayDelay: Bool = false
  /// Of a replica: its content shows that the leader has lost entries, whatever the positions say.
  package var isAhead = false
  /// Of a replica: users wrote to it outside the service's terms, and the leader lacks that. Nil if the hook cannot tell.
  package var hasOwnWrites: Bool?
  /// Set by the agent: this process began below the watermark, wherever it has written itself to since.
  package var isRolledBack = false
  /// Of a leader: it has state that does not replicate, such as logical slots. `demote` then returns it as `transfer`.
  package var needsTransfer = false
  package var transfer: String?

  package init(
    role: Role, history: History? = nil, holdsUserData: Bool = true, isFit: Bool = true, start: String = "",
    flushed: [NodeName: UInt64] = [:], isStreaming: Bool = false, reason: String = "",
    process: Int32? = nil
  ) {
    self.process = process
    self.role = role
    self.history = history
    self.holdsUserData = holdsUserData
    self.isFit = isFit
    self.start = start
    self.flushed = flushed
    self.isStreaming = isStreaming
    self.reason = reason
  }

  /// Whether it leads as the leader of `term`: its newest stretch says so.
  func leads(_ term: Term) -> Bool {
    role == .leader && history?.stretches.last?.term == term
  }
}
