// A service's instructions to its shell, and the events it gets. The shell carries effects out in order and decides nothing.

package import Primitives

/// Between the agents, over their authenticated channel. Any of them may be lost, repeated or late.
package enum ServiceMessage: Hashable, Codable, Sendable {
  /// The winner of the lease asks everybody to take orders of no older term any more.
  case seal(Term)
  case sealed(
    Term, record: StampedRecord?, watermark: Watermark? = nil, removedAfter: Term? = nil, isPaused: Bool? = nil)
  /// A majority has seen the service removed since this record. Voters that missed the removal learn it here.
  case retired(Stamp)
  /// The copy's report, read after its database had left the earlier leader.
  case copy(Term, CopyReport)
  /// A newer term was sealed.
  case refused(promised: Term)
  case write(StampedRecord)
  case written(Stamp)
  /// A quorum has this record. A database that runs already writes on until its mark, so `running` is its present history.
  case chosen(StampedRecord, running: History? = nil)
  /// While voters change, see RecordTransfer of the agent: what the receiver has accepted, and the answer.
  case ask
  case known(StampedRecord?)
  /// The receiver is to know it, and the answer: it knows that or a newer one.
  case keep(StampedRecord)
  case kept(Stamp)
  /// The answer to `chosen` of this term: whether that node could lead now, and whether the leader lacks writes.
  case standby(
    Term, isReady: Bool, knowsLostWrites: Bool? = nil, hasOwnWrites: Bool? = nil, hasReplayDelay: Bool? = nil)
  /// The lease is about to be free for the receiver, which stands for it for a while, even if it is drained or `failover` is manual.
  case invite
  /// An operator moves the service from the leader of this term to the receiver.
  case placed(after: Term)
  /// The leader's watermark, for every voter's disk.
  case acknowledged(Watermark)
  /// The leader of this term has stopped in order, and leaves its `CopyReport.transfer` to the next one.
  case transfer(after: Term, String)
  /// The agent of this term's leader stops. The receiver's site is less healthy, so it waits for a restart of that agent.
  case stopping(Term)
  /// The database of this term's leader has restarted before its promotion. Replicas connect to a new process only after `follow`.
  case restarted(Term)
  /// The sender has removed the service, and asks whether the receiver has too. With `isNew` it has only just done so.
  case removing(isNew: Bool)
  /// The response of a node that has. It accepts no record of a new leader after this one.
  case removed(Stamp?)
}

/// An action on the database. Never do two hooks of one service run side by side on a node.
package enum Hook: Hashable, Sendable {
  case check
  /// Lead as the leader of this term, from the state of a follower.
  case promote(Term)
  /// Run as a follower that follows nobody, whatever it was before.
  case demote
  /// Leave whichever leader it follows, then replicate with this node only.
  case follow(NodeName)
  /// These copies acknowledge writes.
  case sync(CommitRule)
  /// Replace the copy here by a copy of that node's.
  case rebuild(from: NodeName)
  /// Stop in order and start again in the same role.
  case restart
}

package enum HookOutcome: Hashable, Sendable {
  /// Exit status 0.
  case done
  /// 1, a signal, or it took too long.
  case retry
  /// 3, from `follow`: the copy has left the leader's history.
  case needsRebuild
  /// 5: not on this node; 6: nowhere.
  case refused
}

package enum ServiceEvent: Sendable {
  /// This node holds the service's lease, newly or again.
  case leaseGained
  case leaseLost
  case message(ServiceMessage, from: NodeName)
  /// With the report of `check`, or of another hook that looked at the copy after its work.
  case hookEnded(Hook, HookOutcome, CopyReport?)
  /// The database's process ended without being asked.
  case databaseEnded
  case move(to: NodeName)
  case paused(Bool)
  /// The last check is outdated.
  case checkDue
  case draining(Bool)
  /// A leader does not wait for these replicas to reconnect.
  case drainedMembers(Set<NodeName>)
  /// The service has left this node's configuration, or is back in it. See `ServiceNode.hasEnded`.
  case removing(Bool)
  /// By member that reports: whether it runs release 0.3.0, and its report lacks the service.
  case membersWithout([NodeName: Bool])
  /// The service has ended at this node. No event follows.
  case removed
  /// The agent is about to end.
  case stopping
  /// The stopping agent waits for no successor any more: end the service in order, and then give up the lease.
  case shutDown
  /// By node: the number of DNS names that follow the service, and that its site cannot serve.
  case unservedNames([NodeName: Int])
  /// A cloud would not send clients here. The node gets no planned handover, but still stands in a failover.
  case unroutable(Bool)
  /// A leader writes this password into the record, unless the record's was drawn under the same key.
  case replaceSecret(String)
  /// `--from NODE`: its data counts on the first start; with `acceptsLoss` also later, whatever the lost copies had.
  case choose(NodeName, acceptsLoss: Bool)
  /// `--accept-loss` for a leader whose commits wait: it may drop its replicas, unless one returns first.
  case continueAlone
  case command(MemberCommand)
  /// `wakeAt` has come.
  case tick
}

package enum ServiceEffect: Hashable, Sendable {
  /// On the disk before the next effect.
  case persist(RecordVoter)
  /// For the disk too, but nothing waits for it: a disk that hangs must not hold up a failover.
  case remember(Watermark?)
  case send(ServiceMessage, to: NodeName)
  /// Answered by one `hookEnded`.
  case run(Hook)
  /// End the hook that runs: the service must not go on for as long as it takes.
  case interruptHook
  /// Clients may reach the database as long as the lease lasts; then the address and its announcement.
  case openGate
  case shutGate
  /// Whether this node stands for the lease.
  case standForLease(Bool)
  /// Let go of the lease; the named node is to have it.
  case handLease(to: NodeName?)
  /// The node of `resume --from` leads: end the pause for all members.
  case endPause
}
