// Leases in heartbeats. Each one asks anew for everything that this node leads or wants to lead, repeats what the node has
// promised to others, and tells what it has let go. Answers that somebody waits for leave at once.

import Election
import Membership
import Primitives
import Quorum
import Wire

/// How far the datagrams of one heartbeat have come with leases.
struct LeaseTelling: Sendable {
  /// False: nothing is left.
  var isOpen = false
  var releasesFrom = 0
  var asksFrom = 0
  var grantsFrom = 0
}

extension NodeCore {
  mutating func adopt(_ standing: VoterStanding, now: Instant) {
    let isFirst = voting.adopt(
      standing, ownSlot: selfIndex.value, things: VIPIndex.limit + ServiceLimits.services, now: now,
      faults: faults.quorum)
    voting.recount(memberSlots)
    if isFirst { voting.cutOffSince = now }
    evaluateAllWanted = true
    sendWanted = true
  }

  /// Larger is better, and no two nodes have the same.
  static func leaseRank(priority: UInt16, name: UInt64) -> UInt64 { UInt64(priority) << 48 | name >> 16 }

  // MARK: Telling

  /// A heartbeat begins: asks for what is wanted. Returns how many bytes its datagrams need for leases.
  mutating func beginTellingLeases(now: Instant) -> Int {
    guard voting.isVoter else { return 0 }
    telling.leases.isOpen = true
    voting.leases.beginHeartbeat(now: now, boot: voting.boot(now))
    noteWonLeases(now: now)
    var byteCount = 0
    var index = 0
    while index < leaseCount {
      if voting.leases.request(index, now: now, boot: voting.boot(now)) != nil { byteCount += LeaseAsk.byteCount }
      if voting.leases.tellsRelease(index) { byteCount += LeaseRelease.byteCount }
      index = leaseIndex(after: index)
    }
    byteCount += voting.leases.promises.count { $0.isBinding(now: now) } * LeaseGrant.byteCount
    let datagrams = 1 + byteCount / Self.roomForLeases
    return byteCount + datagrams * Self.leaseHeaders
  }

  /// The sender as a voter, the headers of four parts, and a half-used entry.
  private static let leaseHeaders =
    VoterReport.byteCount + 4 * DatagramLayout.partHeaderByteCount + LeaseGrant.byteCount
  private static let roomForLeases =
    DatagramLayout.maximumByteCount - DatagramLayout.minimumByteCount - leaseHeaders

  mutating func tellLeases(_ writer: inout DatagramWriter, now: Instant) {
    guard telling.leases.isOpen, let standing = voting.standing,
      writer.begin(.voter, roomFor: VoterReport.byteCount)
    else { return }
    let mark = voting.leases.document
    _ = writer.append(
      VoterReport(
        folder: standing.folder, era: mark.ballot.era, counter: mark.ballot.counter, proposer: mark.ballot.proposer,
        digest: mark.digest, sentAtNanoseconds: voting.leases.sentAt.nanoseconds,
        longestMicroseconds: Self.microseconds(standing.longest)))
    writer.end()
    guard tellLeaseReleases(&writer) else { return }
    guard tellAsks(&writer, now: now) else { return }
    telling.leases.isOpen = !tellGrants(&writer, now: now)
  }

  /// False if some are left for the next datagram. The same for the other two.
  private mutating func tellLeaseReleases(_ writer: inout DatagramWriter) -> Bool {
    guard writer.begin(.leaseReleases, roomFor: LeaseRelease.byteCount) else { return false }
    defer { writer.end() }
    while telling.leases.releasesFrom < leaseCount {
      let slot = telling.leases.releasesFrom
      if voting.leases.tellsRelease(slot) {
        guard writer.remaining >= LeaseRelease.byteCount, let release = voting.leases.takeRelease(slot) else {
          return false
        }
        _ = writer.append(
          LeaseRelease(
            thing: release.thing, coversNanoseconds: release.covers.nanoseconds, successor: release.successor))
      }
      telling.leases.releasesFrom = leaseIndex(after: slot)
    }
    return true
  }

  private mutating func tellAsks(_ writer: inout DatagramWriter, now: Instant) -> Bool {
    guard writer.begin(.leaseAsks, roomFor: LeaseAsk.byteCount) else { return false }
    defer { writer.end() }
    while telling.leases.asksFrom < leaseCount {
      let slot = telling.leases.asksFrom
      if let request = voting.leases.request(slot, now: now, boot: voting.boot(now)) {
        let ask = LeaseAsk(
          thing: request.thing, lengthMicroseconds: Self.microseconds(request.length), priority: leasePriority(slot))
        guard writer.append(ask) else { return false }
      }
      telling.leases.asksFrom = leaseIndex(after: slot)
    }
    return true
  }

  private mutating func tellGrants(_ writer: inout DatagramWriter, now: Instant) -> Bool {
    guard writer.begin(.leaseGrants, roomFor: LeaseGrant.byteCount) else { return false }
    defer { writer.end() }
    while telling.leases.grantsFrom < voting.leases.promises.count {
      let promise = voting.leases.promises[telling.leases.grantsFrom]
      if promise.isBinding(now: now) {
        let grant = LeaseGrant(
          thing: promise.thing, bootFold: promise.boot, sentAtNanoseconds: promise.newest.nanoseconds)
        guard writer.append(grant) else { return false }
      }
      telling.leases.grantsFrom += 1
    }
    return true
  }

  // MARK: Hearing

  /// Takes in the votes and requests for leases from a believed boot.
  mutating func takeLeases(_ datagram: Datagram, from sender: MemberIndex, now: Instant) {
    guard voting.isVoter, datagram.voter.count == 1 else { return }
    let voter = datagram.voter[0]
    let boot = datagram.header.boot.fold
    if voting.folders[sender.value] != voter.folder {
      voting.folders[sender.value] = voter.folder
      // Grants from its previous state directory must not pass for those of the new voter.
      voting.leases.forget(voter: sender.value)
      voting.recount(memberSlots)
    }
    for position in 0..<datagram.leaseGrants.count {
      let grant = datagram.leaseGrants[position]
      guard grant.bootFold == self.boot.fold, let slot = leaseIndex(of: grant.thing) else { continue }
      let sentAt = Instant(nanoseconds: grant.sentAtNanoseconds)
      if voting.leases.hearGrant(slot, from: sender.value, sentAt: sentAt, boot: voting.boot(now)) {
        evaluateAllWanted = true
      }
      voting.hasNews = true
    }
    for position in 0..<datagram.leaseReleases.count {
      let release = datagram.leaseReleases[position]
      voting.leases.hearRelease(
        release.thing, boot: boot, covers: Instant(nanoseconds: release.coversNanoseconds), now: now)
      noteSuccessor(of: release.thing, release.successor, now: now)
    }
    // Datagrams overtake each other; what was let go of since must not be granted anew.
    let sentAt = Instant(nanoseconds: voter.sentAtNanoseconds)
    guard sentAt >= voting.newest[sender.value] else { return }
    voting.newest[sender.value] = sentAt
    let ballot = Ballot(era: voter.era, counter: voter.counter, proposer: voter.proposer)
    for position in 0..<datagram.leaseAsks.count {
      let ask = datagram.leaseAsks[position]
      let request = LeaseRequest(
        thing: ask.thing, node: sender.value, boot: boot, sentAt: sentAt,
        length: .microseconds(Int64(ask.lengthMicroseconds)),
        rank: Self.leaseRank(priority: ask.priority, name: members[sender].nameHash),
        document: DocumentMark(ballot: ballot, digest: voter.digest))
      let answer = voting.leases.hear(
        request, index: leaseIndex(of: ask.thing), now: now, boot: voting.boot(now))
      if answer == .granted(anew: true) { sendWanted = true }
    }
  }

  /// A member speaks from another boot, whose clock may be another one too.
  mutating func forgetLeases(of member: MemberIndex) { voting.newest[member.value] = Instant(nanoseconds: .min) }

  // MARK: Majority

  func votersView(now: Instant) -> VotersView {
    var view = VotersView()
    guard voting.isVoter else { return view }
    let electorate = voting.leases.electorate
    view.isKnown = true
    view.named = voting.named
    view.counted = electorate.old | electorate.new
    view.heard = voting.heard
    // A dead voter's last grant still runs, but it will not be renewed.
    if let granting = voting.leases.grantors(boot: voting.boot(now)) { view.grantors = granting & voting.heard }
    view.missing = electorate.missing(of: voting.heard)
    view.cutOffSince = voting.cutOffSince
    return view
  }

  /// Call at each wake-up, when everything that has arrived is known.
  mutating func stepVoting(now: Instant) {
    guard voting.isVoter else { return }
    noteMajority(now: now)
    if voting.leases.advance(now: now, boot: voting.boot(now)) {
      noteWonLeases(now: now)
      // A node that has waited for the end of a promise waits for our answer.
      sendWanted = true
    }
  }

  /// Whether this node hears enough voters both ways to win anything.
  private mutating func noteMajority(now: Instant) {
    var heard: UInt64 = 1 << UInt64(selfIndex.value)
    for slot in 0..<memberCount where members.isHeardBothWays(MemberIndex(slot), now: now) {
      // A boot that has not spoken as a voter may have lost the folder that an earlier one voted from.
      if voting.newest[slot].nanoseconds != .min { heard |= 1 << UInt64(slot) }
    }
    voting.heard = heard
    let hasMajority = voting.leases.electorate.isQuorum(heard)
    guard hasMajority != (voting.cutOffSince == nil) else { return }
    voting.cutOffSince = hasMajority ? nil : now
    evaluateAllWanted = true
  }
}
