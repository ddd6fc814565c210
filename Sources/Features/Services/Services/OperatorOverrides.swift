// An operator's pause and choice of data, as one node knows them.
//
// `resume --from NODE --accept-loss` leaves the stored pause in place, and exempts only that node, in memory. The node ends the pause
// once it leads, so every failure before that leaves the service paused, and no replica undoes a restore.

internal import Primitives

package struct OperatorOverrides: Sendable {
  private let me: NodeName
  private let faults: ServiceFaults
  /// The service is paused, whether or not this node is exempt.
  package private(set) var knowsPause: Bool
  /// This node is exempt from the pause, and tries to lead with its own data.
  package private(set) var isResuming: Bool = false
  /// The node whose data counts on the first start.
  private(set) var chosenNode: NodeName?
  /// Its data counts also where other replicas may have more, because those are lost.
  private(set) var acceptsLoss: Bool = false
  /// The choice expires then, or every node would leave the lead for ever to one that cannot take it.
  private var choiceEnds: Instant = .distantFuture

  init(_ me: NodeName, isPaused: Bool, _ faults: ServiceFaults) {
    (self.me, knowsPause, self.faults) = (me, isPaused, faults)
  }

  var isPaused: Bool { knowsPause && !isResuming }
  var namesThisNode: Bool { chosenNode == me }

  /// A repeated pause ends the exemption too.
  mutating func setPaused(_ isPaused: Bool) {
    if isPaused, isResuming { (chosenNode, acceptsLoss) = (nil, false) }
    (knowsPause, isResuming) = (isPaused, false)
  }

  mutating func choose(_ node: NodeName, acceptsLoss: Bool, _ setup: ServiceSetup, _ now: Instant) {
    (chosenNode, self.acceptsLoss, choiceEnds) = (node, acceptsLoss, now + setup.choiceLifetime)
    isResuming = knowsPause && node == me && acceptsLoss && !setup.stopsWithLease
  }

  /// The choice was about the time before the present leader. An exempt node keeps it, because it may have to stand again.
  mutating func forgetChoice() { if !isResuming { (chosenNode, acceptsLoss) = (nil, false) } }

  /// True if the pause is to end for all members now.
  mutating func advance(_ phase: ServicePhase, running hook: Hook?, _ now: Instant) -> Bool {
    let endsPause: Bool = isResuming && (hasTakenOver(phase) || faults.contains(.endsPauseEarly))
    if endsPause { setPaused(false) }
    if endsPause, hasTakenOver(phase) { forgetChoice() }
    // A promotion that has begun may take long, and its outcome counts.
    if isResuming, case .promote? = hook { return false }
    if now >= choiceEnds { (isResuming, chosenNode, acceptsLoss) = (false, nil, false) }
    return endsPause
  }

  /// Once a majority has the record of the accepted loss, no replica with the discarded writes can lead.
  private func hasTakenOver(_ phase: ServicePhase) -> Bool {
    guard case .leading(let leadership) = phase else { return false }
    return leadership.isChosen && leadership.isPromoted
  }

  /// A candidate that was away may not know of the pause yet, but its voters do.
  func allowPromotion(to record: ServiceRecord, _ candidacy: Candidacy, _ voters: VoterLists) -> Bool {
    // A new mark in a running leader's data starts nothing, so a pause allows it.
    if isResuming || candidacy.onlyMarks(record, me) { return true }
    return !knowsPause && (candidacy.hasUnpausedQuorum(voters) || faults.contains(.ignoresPausedVoters))
  }

  /// - Parameter hasObjections: a replica has writes that the leader lacks.
  func verdict(_ usual: Verdict, _ candidacy: Candidacy, _ setup: ServiceSetup, hasObjections: Bool) -> Verdict {
    guard acceptsLoss, usual != .wait(.votes) else { return usual }
    let byChoice: Verdict? = candidacy.verdictByChoice(me, chosenNode, setup)
    if isResuming { return byChoice ?? .wait(.copies([me], missing: 1)) }
    // The last leader has come back whole, so the operator need not lose anything.
    if case .resume = usual, !hasObjections { return usual }
    return byChoice ?? usual
  }
}
