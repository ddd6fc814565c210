// Everything about leases at one node: its vote, and what it asks for itself. The node that uses it decides what it wants; who
// gets it is decided here, by a majority.
//
// Two clocks: `now` is monotonic, and times promises; `boot` goes on during a suspension, and times this node's own leases.

package import Primitives

package struct Leases: ~Copyable, Sendable {
  /// One thing that this node may lead.
  private struct Wish: Sendable {
    var thing: UInt64 = 0
    var length = TimeSpan.zero
    var rank: UInt64 = 0
    var isWanted = false
    /// A better candidate is heard: this one asks for nothing before.
    var defersUntil = Instant(nanoseconds: .min)
    /// It has asked in vain for long enough by then; nil while it leads or does not ask.
    var givesWayAt: Instant?
    /// The release that is told, and in how many more heartbeats.
    var released = Instant(nanoseconds: 0)
    var releaseRepeats = 0
    /// `StableHash` of the node that is to have it next; 0: nobody was named.
    var successor: UInt64 = 0
  }

  /// A request or a release of this node, as its next heartbeat tells it.
  package struct Entry: Sendable {
    package var thing: UInt64
    package var length: TimeSpan
    package var rank: UInt64
  }

  package static let releaseRepeats = 5

  package let boot: UInt64
  package var ownSlot: Int
  /// The document that this node has accepted.
  package private(set) var document = DocumentMark.none
  package private(set) var electorate = Electorate.none
  /// The longest lease that this voter grants; the disk knows it.
  package var longest = TimeSpan.zero
  package private(set) var voter: LeaseVoter
  private var holder: LeaseHolder
  private var wishes: [Wish]
  /// When the last heartbeat left: requests are ordered by it.
  package private(set) var sentAt = Instant(nanoseconds: .min)

  package init(
    boot: UInt64, ownSlot: Int, things: Int, voters: Int = LeaseLimits.voters, longestBefore: TimeSpan, now: Instant,
    faults: QuorumFaults = []
  ) {
    self.boot = boot
    self.ownSlot = ownSlot
    // A node that is no voter yet, and asks for nothing, needs no room.
    voter = LeaseVoter(
      now: now, longestBefore: longestBefore, room: things == 0 ? 0 : LeaseLimits.things, faults: faults)
    holder = LeaseHolder(things: things, voters: voters, faults: faults)
    wishes = Array(repeating: Wish(), count: things)
  }

  package mutating func adopt(_ document: DocumentMark, electorate: Electorate) {
    guard document != self.document || electorate != self.electorate else { return }
    self.document = document
    self.electorate = electorate
    holder.judgeAll(electorate: electorate)
  }

  /// This node's promises, also those to itself.
  package var promises: [LeasePromise] { voter.promises }

  // MARK: What this node wants

  /// Until when this node leads the thing, on its boot clock.
  package func end(_ index: Int) -> Instant { holder.end(index) }
  package func isLive(_ index: Int, boot now: Instant) -> Bool { holder.isLive(index, now: now) }
  package func isWanted(_ index: Int) -> Bool { wishes[index].isWanted }
  /// See `LeaseHolder.grantors`.
  package func grantors(boot now: Instant) -> UInt64? { holder.grantors(now: now) }
  /// See `LeaseVoter.freeSince`.
  package func freeSince(_ thing: UInt64, now: Instant) -> Instant { voter.freeSince(thing, besides: boot) }

  /// From the next heartbeat on this node asks for the thing. True if it did not before.
  package mutating func want(_ index: Int, thing: UInt64, length: TimeSpan, rank: UInt64) -> Bool {
    let isNew = !wishes[index].isWanted
    if isNew { wishes[index].givesWayAt = nil }
    wishes[index].thing = thing
    wishes[index].length = length
    wishes[index].rank = rank
    wishes[index].isWanted = true
    return isNew
  }

  /// This node does not ask any more for now. What was granted runs out by itself.
  package mutating func rest(_ index: Int) { wishes[index].isWanted = false }

  /// Another member may have its slot next.
  package mutating func forget(voter slot: Int) { holder.forget(voter: slot, electorate: electorate) }

  /// This node does not lead it any more, and does not ask. Its gate must be shut before the next datagram leaves.
  package mutating func letGo(_ index: Int, successor: UInt64 = 0, now: Instant) {
    guard wishes[index].isWanted else { return }
    wishes[index].isWanted = false
    release(index, successor: successor, now: now)
  }

  private mutating func release(_ index: Int, successor: UInt64 = 0, now: Instant) {
    wishes[index].successor = successor
    guard let covers = holder.release(index) else { return }
    wishes[index].released = covers
    wishes[index].releaseRepeats = Self.releaseRepeats
    voter.release(wishes[index].thing, boot: boot, covers: covers, now: now)
  }

  // MARK: Heartbeats

  /// A heartbeat is about to leave: asks for everything that is wanted, this node's own vote first.
  package mutating func beginHeartbeat(now: Instant, boot bootNow: Instant) {
    sentAt = max(bootNow, sentAt + .nanoseconds(1))
    for index in wishes.indices where wishes[index].isWanted {
      giveWayIfStuck(index, now: now, boot: bootNow)
      guard asks(index, now: now, boot: bootNow) else { continue }
      holder.ask(index, length: wishes[index].length, now: sentAt)
      let request = LeaseRequest(
        thing: wishes[index].thing, node: ownSlot, boot: boot, sentAt: sentAt, length: wishes[index].length,
        rank: wishes[index].rank, document: document)
      if case .granted = voter.handle(request, own: document, longest: longest, now: now) {
        _ = holder.count(index, from: ownSlot, sentAt: sentAt, electorate: electorate, now: bootNow)
      }
    }
  }

  /// Candidates that do not hear each other can split the votes, and each would renew its share for ever. So a candidate gives its
  /// votes back once every earlier promise must have ended, at a moment that differs from node to node.
  private mutating func giveWayIfStuck(_ index: Int, now: Instant, boot bootNow: Instant) {
    guard !holder.isLive(index, now: bootNow), now >= wishes[index].defersUntil else {
      return wishes[index].givesWayAt = nil
    }
    let length = wishes[index].length
    guard let due = wishes[index].givesWayAt else {
      let share = Int64(StableHash.combine(boot, UInt64(bitPattern: now.nanoseconds)) % 64)
      // A voter that has restarted is quiet for a promise of the longest lease.
      return wishes[index].givesWayAt = now + max(length, longest) * 3 / 2 + length * share / 64
    }
    guard now >= due else { return }
    release(index, now: now)
    (wishes[index].defersUntil, wishes[index].givesWayAt) = (now + length, nil)
  }

  private func asks(_ index: Int, now: Instant, boot bootNow: Instant) -> Bool {
    wishes[index].isWanted && (now >= wishes[index].defersUntil || holder.isLive(index, now: bootNow))
  }

  /// This thing's request in the heartbeat that has begun; nil if there is none.
  package func request(_ index: Int, now: Instant, boot bootNow: Instant) -> Entry? {
    guard asks(index, now: now, boot: bootNow) else { return nil }
    return Entry(thing: wishes[index].thing, length: wishes[index].length, rank: wishes[index].rank)
  }

  package func tellsRelease(_ index: Int) -> Bool { index < wishes.count && wishes[index].releaseRepeats > 0 }

  /// The release that the next heartbeat tells of it.
  package mutating func takeRelease(_ index: Int) -> (thing: UInt64, covers: Instant, successor: UInt64)? {
    guard wishes[index].releaseRepeats > 0 else { return nil }
    wishes[index].releaseRepeats -= 1
    return (wishes[index].thing, wishes[index].released, wishes[index].successor)
  }

  // MARK: What others say

  /// - Parameter index: the thing's, if this node may lead it.
  package mutating func hear(_ request: LeaseRequest, index: Int?, now: Instant, boot bootNow: Instant) -> LeaseAnswer {
    if let index, wishes[index].isWanted, request.rank > wishes[index].rank, !holder.isLive(index, now: bootNow),
      request.document.ballot >= document.ballot
    {
      // Two candidates that keep their own votes would wait for each other for ever.
      if now >= wishes[index].defersUntil { release(index, now: now) }
      wishes[index].defersUntil = now + request.length / 2
    }
    return voter.handle(request, own: document, longest: longest, now: now)
  }

  /// A voter says that it has granted this node's request. True if this node leads the thing from now on.
  package mutating func hearGrant(_ index: Int, from slot: Int, sentAt: Instant, boot bootNow: Instant) -> Bool {
    guard wishes[index].isWanted else { return false }
    return holder.count(index, from: slot, sentAt: sentAt, electorate: electorate, now: bootNow)
  }

  package mutating func hearRelease(_ thing: UInt64, boot: UInt64, covers: Instant, now: Instant) {
    voter.release(thing, boot: boot, covers: covers, now: now)
  }

  /// The boot has ended: its guardian has shut its gate, or it left in order.
  package mutating func hearEnd(of boot: UInt64, now: Instant) { voter.end(boot, now: now) }

  /// Answers what has waited for the end of a promise. True if somebody waits for that word.
  package mutating func advance(now: Instant, boot bootNow: Instant) -> Bool {
    guard voter.answerWaiting(now: now) else { return false }
    for index in wishes.indices where wishes[index].isWanted {
      guard let promise = voter.promise(of: wishes[index].thing), promise.boot == boot else { continue }
      _ = holder.count(index, from: ownSlot, sentAt: promise.newest, electorate: electorate, now: bootNow)
    }
    return true
  }

  package var nextDeadline: Instant { voter.nextAnswer ?? .distantFuture }
}
