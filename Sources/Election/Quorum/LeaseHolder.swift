// The asker's side of leases. A lease ends L after this node sent the oldest request that its majority needs, on its boot clock,
// which goes on while the machine is suspended. So it has ended here before any voter that granted it is free to promise anew.

package import Primitives

/// Not copyable, so that no look at it copies its tables.
package struct LeaseHolder: ~Copyable, Sendable {
  private struct Claim: Sendable {
    /// How long a lease lasts that was asked for from `since` on, and before.
    var length = TimeSpan.zero
    var since = Instant(nanoseconds: .min)
    var lengthBefore = TimeSpan.zero
    /// The newest request that was sent.
    var asked = Instant(nanoseconds: .min)
    /// Answers to requests up to this one count nothing.
    var floor = Instant(nanoseconds: .min)
    /// When the lease ends.
    var end = Instant(nanoseconds: .min)
  }

  private var claims: [Claim]
  /// When the promise of each voter ends for this node: by thing and member slot.
  private var ends: [Instant]
  private let voterRoom: Int
  private let faults: QuorumFaults
  private static let never = Instant(nanoseconds: .min)

  /// - Parameters:
  ///   - things: how many this node may ask for; they are numbered from 0.
  ///   - voters: member slots that there is room for.
  package init(things: Int, voters: Int = LeaseLimits.voters, faults: QuorumFaults = []) {
    claims = Array(repeating: Claim(), count: things)
    ends = Array(repeating: Self.never, count: things * voters)
    voterRoom = voters
    self.faults = faults
  }

  /// Until when this node leads the thing, on its boot clock; long ago if it does not.
  package func end(_ thing: Int) -> Instant { claims[thing].end }
  package func isLive(_ thing: Int, now: Instant) -> Bool { now < claims[thing].end }

  /// The members that grant every live lease, whether or not their votes count: one bit per slot. Nil without a live lease.
  package func grantors(now: Instant) -> UInt64? {
    var common: UInt64?
    for thing in claims.indices where isLive(thing, now: now) {
      var granting: UInt64 = 0
      for voter in 0..<voterRoom where now < ends[thing * voterRoom + voter] { granting |= 1 << UInt64(voter) }
      common = granting & (common ?? .max)
    }
    return common
  }

  /// A request leaves now. `now` must not be later than its sending, nor than the request before.
  package mutating func ask(_ thing: Int, length: TimeSpan, now: Instant) {
    if claims[thing].length != length {
      // Voters that were asked before have promised no more than the earlier length.
      claims[thing].lengthBefore = claims[thing].length == .zero ? length : min(length, claims[thing].length)
      claims[thing].length = length
      claims[thing].since = now
    }
    claims[thing].asked = now
  }

  /// A voter grants the request that was sent at `sentAt`. True if the lease was over and is live now.
  package mutating func count(
    _ thing: Int, from voter: Int, sentAt: Instant, electorate: Electorate, now: Instant
  ) -> Bool {
    guard sentAt <= claims[thing].asked, sentAt > claims[thing].floor || faults.contains(.countsReleased) else {
      return false
    }
    let length = sentAt < claims[thing].since ? claims[thing].lengthBefore : claims[thing].length
    let place = thing * voterRoom + voter
    guard sentAt + length > ends[place] else { return false }
    let wasLive = isLive(thing, now: now)
    ends[place] = sentAt + length
    judge(thing, electorate: electorate)
    return !wasLive && isLive(thing, now: now)
  }

  /// This node lets go, or gives up asking. Its gate must be shut. Returns the newest request that this covers; nil if it never
  /// asked.
  package mutating func release(_ thing: Int) -> Instant? {
    for voter in 0..<voterRoom { ends[thing * voterRoom + voter] = Self.never }
    claims[thing].end = Self.never
    claims[thing].floor = claims[thing].asked
    return claims[thing].asked == Self.never ? nil : claims[thing].asked
  }

  /// The grants of that voter count no more.
  package mutating func forget(voter: Int, electorate: Electorate) {
    for thing in claims.indices { ends[thing * voterRoom + voter] = Self.never }
    judgeAll(electorate: electorate)
  }

  /// The voters' document has changed, or the folders that members vote from.
  package mutating func judgeAll(electorate: Electorate) {
    for thing in claims.indices where claims[thing].asked != Self.never { judge(thing, electorate: electorate) }
  }

  private mutating func judge(_ thing: Int, electorate: Electorate) {
    guard electorate.oldCount > 0, electorate.newCount > 0 else {
      claims[thing].end = Self.never
      return
    }
    claims[thing].end = min(
      majorityEnd(thing, electorate.old, of: electorate.oldCount),
      majorityEnd(thing, electorate.new, of: electorate.newCount))
  }

  /// Until when a majority of the list has promised: the latest end that enough of its voters reach.
  private func majorityEnd(_ thing: Int, _ list: UInt64, of count: Int) -> Instant {
    let needed = faults.contains(.halfIsEnough) ? (count + 1) / 2 : count / 2 + 1
    var best = Self.never
    var latest = Self.never
    var voters = list
    while voters != 0 {
      let end = ends[thing * voterRoom + voters.trailingZeroBitCount]
      voters &= voters - 1
      latest = max(latest, end)
      guard end > best, reaching(end, thing, list) >= needed else { continue }
      best = end
    }
    return faults.contains(.countsFromNewest) && best != Self.never ? latest : best
  }

  private func reaching(_ end: Instant, _ thing: Int, _ list: UInt64) -> Int {
    var count = 0
    var voters = list
    while voters != 0 {
      if ends[thing * voterRoom + voters.trailingZeroBitCount] >= end { count += 1 }
      voters &= voters - 1
    }
    return count
  }
}
