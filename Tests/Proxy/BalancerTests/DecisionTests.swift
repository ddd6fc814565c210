// The proxy's decisions without sockets: retries, reuse, early answers and half-closes.

import Balancer
import HTTP1
import Testing

@Suite struct RetryTests {
  private static let afterSending: [RetryState.Event] = [
    .connectionLost(wasReused: true, isOwnServer: true), .connectionLost(wasReused: false, isOwnServer: false),
    .timedOut, .badStatus, .hostGone,
  ]

  private func actions(_ events: [RetryState.Event], _ change: (inout RetryState.Facts) -> Void = { _ in })
    -> [RetryState.Action]
  {
    var facts = RetryState.Facts()
    facts.causes = [.connect, .reusedConnection, .lostConnection, .timeout, .status]
    (facts.attempts, facts.method, facts.isRepeatable, facts.isHeld) = (1, .get, true, true)
    change(&facts)
    var state = RetryState()
    return events.map { state.handle($0, facts) }
  }

  @Test(arguments: [false, true]) func anyMethodGoesElsewhereWhileNothingWasSent(isRefused: Bool) {
    let failure = RetryState.Event.connectFailed(isRefused: isRefused)
    #expect(actions([failure, failure]) { $0.isRepeatable = false } == [.otherServer(isFree: isRefused), .giveUp])
  }

  @Test func aPoolWithAPauseStaysWithTheServerFirst() {
    let failures = [RetryState.Event](repeating: .connectFailed(isRefused: true), count: 4)
    #expect(
      actions(failures) { ($0.attempts, $0.pauses, $0.sameServerAttempts) = (3, true, 2) }
        == [.pause, .pause, .otherServerOrPause(isFree: true), .giveUp])
  }

  @Test func aRefusedStreamIsSentAgainWhateverItsMethodButNotForEver() {
    let refusals = [RetryState.Event](repeating: .streamRefused, count: 5)
    let tries = [false, true, true, true].map { RetryState.Action.otherConnection(triesOthers: $0) }
    #expect(
      actions(refusals) { ($0.isRepeatable, $0.attempts, $0.isHeldSoFar) = (false, 0, true) } == tries + [.giveUp])
    #expect(actions([.streamRefused]) == [.giveUp])
    #expect(actions([.streamRefused]) { ($0.isHeldSoFar, $0.answerHasBegun) = (true, true) } == [.giveUp])
  }

  @Test func aSentRequestIsRepeatedOnlyIfEveryConditionHolds() {
    for event in Self.afterSending {
      #expect(actions([event]) != [.giveUp])
      #expect(actions([event]) { $0.isRepeatable = false } == [.giveUp])
      #expect(actions([event]) { $0.isHeld = false } == [.giveUp])
      #expect(actions([event]) { $0.answerHasBegun = true } == [.giveUp])
      #expect(actions([event]) { $0.causes = .connect } == [.giveUp])
      #expect(actions([event]) { $0.attempts = 0 } == [.giveUp])
    }
  }

  @Test func aClientWithAffinityStaysOnceAfterAStaleConnection() {
    let stale = RetryState.Event.connectionLost(wasReused: true, isOwnServer: true)
    #expect(actions([stale, stale, stale]) == [.sameServer, .otherServerOrSame, .giveUp])
  }

  @Test func onlySafeMethodsLeaveASilentHost() {
    #expect(actions([.hostGone]) { $0.causes = .lostConnection } == [.move])
    #expect(actions([.hostGone]) { ($0.causes, $0.method) = (.lostConnection, .put) } == [.giveUp])
  }

  @Test func aMovedRequestGetsANewConnection() {
    var state = RetryState()
    #expect(state.mayReuse)
    state.noteMove()
    #expect(!state.mayReuse)
  }
}

@Suite struct ExchangeEndTests {
  private func standing(_ facts: WritableKeyPath<ExchangeStanding, Bool>...) -> ExchangeStanding {
    var standing = ExchangeStanding()
    standing.serverKeepsAlive = true
    for fact in facts { standing[keyPath: fact] = true }
    return standing
  }

  @Test func anyDoubtKeepsAConnectionFromOtherClients() {
    #expect(standing().answerEnded(isClean: true) == .reuseUpstream)
    #expect(standing().answerEnded(isClean: false) == .closeUpstream)
    for doubtful in [ExchangeStanding(), standing(\.isEarly), standing(\.mayBeMisread), standing(\.bodyIsDropped)] {
      #expect(doubtful.answerEnded(isClean: true) == .closeUpstream)
    }
  }

  @Test func aRequestGoesOnBehindItsEarlyAnswer() {
    for early in [standing(\.bodyIsDue), standing(\.requestWaits)] {
      #expect(early.answerEnded(isClean: true) == .awaitRest)
    }
  }

  @Test func anUnreadBodyEndsTheClientsConnection() {
    for fact in [\ExchangeStanding.bodyIsDropped, \.awaitsRest, \.endsByClose] {
      let unread = standing(\.bodyIsDue, fact)
      #expect(unread.answerEnded(isClean: true) == .closeBoth)
    }
  }

  @Test func aHalfClosedClientKeepsAnAnswerThatHasBegun() {
    let actions = [standing(\.headIsSent), standing(\.isQueued), standing()].map { $0.clientEnded() }
    #expect(actions == [.goOn, .leaveQueue, .shortenDeadline])
  }

  @Test func aResetSparesPipelinedAnswersWhereFramingTellsTheCut() {
    let cases = [standing(), standing(\.sendsAhead, \.headIsSent), standing(\.sendsAhead, \.headIsSent, \.endsByClose)]
    #expect(cases.map { $0.answerBrokeOff() } == [.reset, .closeGently, .reset])
  }
}
