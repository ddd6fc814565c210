// The rules of leases, one by one.

import Primitives
import Quorum
import Testing

private func at(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: 0) + .milliseconds(milliseconds) }
private let mark = DocumentMark(ballot: Ballot(counter: 1), digest: 1)
private let length = TimeSpan.milliseconds(100)

private func request(_ node: Int, sentAt: Int64 = 0, rank: UInt64 = 1, length: TimeSpan = length) -> LeaseRequest {
  LeaseRequest(
    thing: 1, node: node, boot: UInt64(node + 10), sentAt: at(sentAt), length: length, rank: rank, document: mark)
}

@Suite struct LeaseVoterTests {
  private func ask(_ voter: inout LeaseVoter, _ request: LeaseRequest, _ now: Int64) -> LeaseAnswer {
    voter.handle(request, own: mark, longest: length, now: at(now))
  }

  @Test func aPromiseOutlastsTheLeaseByAQuarter() {
    var voter = LeaseVoter(now: at(0), longestBefore: .zero)
    #expect(ask(&voter, request(0), 0) == .granted(anew: true))
    #expect(ask(&voter, request(1), 124) == .waits)
    #expect(ask(&voter, request(1), 125) == .granted(anew: true))
  }

  @Test func theSameBootRenewsAPromiseThatHasRunOut() {
    var voter = LeaseVoter(now: at(0), longestBefore: .zero)
    _ = ask(&voter, request(0), 0)
    #expect(ask(&voter, request(0, sentAt: 500), 500) == .granted(anew: false))
  }

  @Test func theBestWaitingRequestIsAnsweredWhenThePromiseEnds() throws {
    var voter = LeaseVoter(now: at(0), longestBefore: .zero)
    _ = ask(&voter, request(0), 0)
    #expect(ask(&voter, request(1, rank: 1), 100) == .waits)
    #expect(ask(&voter, request(2, rank: 3), 101) == .waits)
    #expect(ask(&voter, request(3, rank: 2), 102) == .waits)
    #expect(voter.nextAnswer == at(125))
    let early = voter.answerWaiting(now: at(124))
    let due = voter.answerWaiting(now: at(125))
    #expect(!early && due)
    #expect(voter.promise(of: 1)?.node == 2)
  }

  @Test func aRequestThatWasNotRepeatedIsForgotten() {
    var voter = LeaseVoter(now: at(0), longestBefore: .zero)
    _ = ask(&voter, request(0), 0)
    _ = ask(&voter, request(1), 10)
    let hasGranted = voter.answerWaiting(now: at(125))
    #expect(!hasGranted)
  }

  @Test func aReleaseFreesNoNewerPromiseAndRefusesOlderRequests() {
    var voter = LeaseVoter(now: at(0), longestBefore: .zero)
    _ = ask(&voter, request(0, sentAt: 20), 20)
    voter.release(1, boot: 10, covers: at(10), now: at(21))
    #expect(voter.promise(of: 1)?.isBinding(now: at(21)) == true)
    voter.release(1, boot: 10, covers: at(20), now: at(22))
    #expect(voter.promise(of: 1)?.isBinding(now: at(22)) == false)
    #expect(ask(&voter, request(0, sentAt: 15), 23) == .refused)
    #expect(ask(&voter, request(1), 23) == .granted(anew: true))
  }

  @Test func aVoterThatRestartedIsQuietForItsOldPromises() {
    var voter = LeaseVoter(now: at(0), longestBefore: .milliseconds(200))
    #expect(ask(&voter, request(0, sentAt: 200), 200) == .waits)
    let hasGranted = voter.answerWaiting(now: at(250))
    #expect(hasGranted)
  }

  @Test func itGrantsNothingLongerThanItsDiskKnows() {
    var voter = LeaseVoter(now: at(0), longestBefore: .zero)
    #expect(ask(&voter, request(0, length: length + .nanoseconds(1)), 0) == .refused)
  }

  @Test func onlyANewerAndOtherDocumentOutdatesARequest() {
    var voter = LeaseVoter(now: at(0), longestBefore: .zero)
    let newer = Ballot(counter: 2)
    #expect(
      voter.handle(request(0), own: DocumentMark(ballot: newer, digest: 2), longest: length, now: at(0)) == .outdated)
    #expect(voter.handle(request(0), own: .none, longest: length, now: at(0)) == .refused)
    #expect(
      voter.handle(request(0), own: DocumentMark(ballot: newer, digest: 1), longest: length, now: at(0))
        == .granted(anew: true))
  }

  @Test func moreThingsThanThereIsRoomForAreRefusedUntilPromisesEnd() {
    var voter = LeaseVoter(now: at(0), longestBefore: .zero)
    var asked = request(0)
    for thing in 1...UInt64(LeaseLimits.things) {
      asked.thing = thing
      #expect(ask(&voter, asked, 0) == .granted(anew: true))
    }
    asked.thing = 1_000
    #expect(ask(&voter, asked, 124) == .refused)
    #expect(ask(&voter, asked, 125) == .granted(anew: true))
  }
}

@Suite struct LeaseHolderTests {
  private let three = Electorate(old: 0b111, oldCount: 3, new: 0b111, newCount: 3)

  @Test func theLeaseCountsFromTheOldestRequestThatTheMajorityNeeds() {
    var holder = LeaseHolder(things: 1)
    holder.ask(0, length: length, now: at(0))
    let first = holder.count(0, from: 0, sentAt: at(0), electorate: three, now: at(1))
    holder.ask(0, length: length, now: at(30))
    let second = holder.count(0, from: 1, sentAt: at(30), electorate: three, now: at(31))
    #expect(!first && second)
    #expect(holder.end(0) == at(100))
    _ = holder.count(0, from: 2, sentAt: at(20), electorate: three, now: at(32))
    #expect(holder.end(0) == at(120))
  }

  @Test func aLongerLeaseCountsForNewRequestsOnly() {
    var holder = LeaseHolder(things: 1)
    let alone = Electorate(old: 1, oldCount: 1, new: 1, newCount: 1)
    holder.ask(0, length: length, now: at(0))
    holder.ask(0, length: length * 5, now: at(10))
    _ = holder.count(0, from: 0, sentAt: at(0), electorate: alone, now: at(11))
    #expect(holder.end(0) == at(100))
    _ = holder.count(0, from: 0, sentAt: at(10), electorate: alone, now: at(11))
    #expect(holder.end(0) == at(510))
  }

  @Test func whileVotersChangeEachListNeedsItsMajority() {
    var holder = LeaseHolder(things: 1)
    let changing = Electorate(old: 0b00111, oldCount: 3, new: 0b11100, newCount: 3)
    holder.ask(0, length: length, now: at(0))
    for voter in [0, 1, 3] { _ = holder.count(0, from: voter, sentAt: at(0), electorate: changing, now: at(1)) }
    #expect(holder.isLive(0, now: at(1)) == false)
    _ = holder.count(0, from: 4, sentAt: at(0), electorate: changing, now: at(1))
    #expect(holder.isLive(0, now: at(1)) == true)
  }

  @Test func aNodeThatLetGoCountsNoLateAnswer() {
    var holder = LeaseHolder(things: 1)
    let alone = Electorate(old: 1, oldCount: 1, new: 1, newCount: 1)
    holder.ask(0, length: length, now: at(0))
    #expect(holder.release(0) == at(0))
    _ = holder.count(0, from: 0, sentAt: at(0), electorate: alone, now: at(1))
    #expect(holder.isLive(0, now: at(1)) == false)
  }
}

@Suite struct LeaseDuelTests {
  private func node(_ slot: Int) -> Leases {
    var leases = Leases(boot: UInt64(slot + 10), ownSlot: slot, things: 1, longestBefore: .zero, now: at(0))
    leases.longest = length
    leases.adopt(mark, electorate: Electorate(old: 0b11, oldCount: 2, new: 0b11, newCount: 2))
    _ = leases.want(0, thing: 1, length: length, rank: UInt64(slot))
    leases.beginHeartbeat(now: at(0), boot: at(0))
    return leases
  }

  @Test func aCandidateWithoutAMajorityGivesItsVoteToABetterOne() {
    var worse = node(0)
    var better = node(1)
    let refused = better.hear(request(0, rank: 0), index: 0, now: at(1), boot: at(1))
    let granted = worse.hear(request(1, rank: 1), index: 0, now: at(1), boot: at(1))
    #expect(refused == .waits && granted == .granted(anew: true))
    #expect(worse.request(0, now: at(2), boot: at(2)) == nil)
    let release = worse.takeRelease(0)
    #expect(release?.covers == at(0))
    let leads = better.hearGrant(0, from: 0, sentAt: at(0), boot: at(2))
    #expect(leads)
  }

  @Test(arguments: [Int64(100), 600]) func aCandidateGivesWayOnlyAfterEveryPromiseAndQuietTime(longest: Int64) throws {
    var stuck = node(0)
    stuck.longest = .milliseconds(longest)
    stuck.rest(0)
    _ = stuck.want(0, thing: 1, length: length, rank: 0)
    var silent: [Int64] = []
    for time in stride(from: 10, to: longest * 3 / 2 + 240, by: 10) {
      stuck.beginHeartbeat(now: at(time), boot: at(time))
      if stuck.request(0, now: at(time), boot: at(time)) == nil { silent.append(time) }
    }
    let hasReleased = stuck.tellsRelease(0)
    #expect(hasReleased && silent.count == 10)
    #expect(try #require(silent.first) > longest * 5 / 4)
  }

  @Test func aLeaderKeepsItsVotesWhoeverAsks() {
    var leader = node(0)
    _ = leader.hearGrant(0, from: 1, sentAt: at(0), boot: at(1))
    #expect(leader.hear(request(1, rank: 9), index: 0, now: at(2), boot: at(2)) == .waits)
    #expect(leader.isLive(0, boot: at(2)) == true)
  }
}
