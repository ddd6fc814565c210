// A voter's promises. One of them binds for 5/4 of the lease from its reception on this node's monotonic clock. There are no
// terms: the same boot may renew even after its promise has run out, if nobody else was promised meanwhile.

package import Primitives

/// A voter's promise about one thing.
package struct LeasePromise: Sendable {
  /// 0: a free place.
  package internal(set) var thing: UInt64 = 0
  package internal(set) var node = 0
  /// 0: nobody.
  package internal(set) var boot: UInt64 = 0
  /// The newest request that it rests on.
  package internal(set) var newest = Instant(nanoseconds: 0)
  package internal(set) var until = Instant(nanoseconds: 0)
  /// Nobody has it because the last holder let go.
  var isReleased = false
  /// The last boot that let go of it, and the newest request that this covered.
  var released: UInt64 = 0
  var releasedUpTo = Instant(nanoseconds: 0)
  /// The best request that came while the promise bound, and when.
  var waiting: LeaseRequest?
  var waitingSince = Instant(nanoseconds: 0)

  package func isBinding(now: Instant) -> Bool { boot != 0 && now < until }
}

/// Not copyable, so that no look at it copies its tables.
package struct LeaseVoter: ~Copyable, Sendable {
  package private(set) var promises: [LeasePromise] = []
  /// Nothing is granted before: promises of an earlier life are forgotten, and may still bind.
  package private(set) var quietUntil: Instant
  /// Nil, or not later than when the first waiting request can be answered.
  package private(set) var nextAnswer: Instant?
  private let faults: QuorumFaults
  /// Where the last look-up ended: askers name things in the same order each time.
  private var cursor = 0

  /// - Parameters:
  ///   - longestBefore: the longest lease that an earlier life of this voter may have granted; zero if there was none.
  ///   - room: for how many things storage is reserved.
  package init(
    now: Instant, longestBefore: TimeSpan, room: Int = LeaseLimits.things, faults: QuorumFaults = []
  ) {
    quietUntil = faults.contains(.noQuietTime) ? now : now + LeaseLimits.promise(for: longestBefore)
    self.faults = faults
    promises.reserveCapacity(room)
  }

  /// - Parameters:
  ///   - own: the document that this voter has accepted.
  ///   - longest: what it grants at most; it is on the disk, for the next life.
  package mutating func handle(
    _ request: LeaseRequest, own: DocumentMark, longest: TimeSpan, now: Instant
  ) -> LeaseAnswer {
    guard own != .none, request.document != .none, request.length <= longest, request.length > .zero else {
      return .refused
    }
    let isOutdated = own.ballot > request.document.ballot && own.digest != request.document.digest
    if isOutdated, !faults.contains(.outdatedDocument) { return .outdated }
    guard let place = place(of: request.thing, now: now) else { return .refused }
    let isHis = promises[place].boot == request.boot
    // Datagrams overtake each other: the asker counts no answer to what it let go of.
    if isHis, request.sentAt < promises[place].newest { return .refused }
    if promises[place].released == request.boot, request.sentAt <= promises[place].releasedUpTo { return .refused }
    guard now >= quietUntil, isHis || !promises[place].isBinding(now: now) else {
      wait(request, place, now: now)
      return .waits
    }
    grant(request, place, now: now)
    return .granted(anew: !isHis)
  }

  private mutating func grant(_ request: LeaseRequest, _ place: Int, now: Instant) {
    let length = faults.contains(.shortPromise) ? request.length : LeaseLimits.promise(for: request.length)
    let isHis = promises[place].boot == request.boot
    let before = isHis ? promises[place].until : now
    promises[place].node = request.node
    promises[place].boot = request.boot
    promises[place].isReleased = false
    promises[place].newest = request.sentAt
    promises[place].until = max(before, now + length)
    if promises[place].waiting?.boot == request.boot { promises[place].waiting = nil }
    noteWaiting(place)
  }

  /// The better of two is kept, unless it has fallen silent.
  private mutating func wait(_ request: LeaseRequest, _ place: Int, now: Instant) {
    if let other = promises[place].waiting, other.boot != request.boot, other.rank > request.rank,
      isFresh(other, since: promises[place].waitingSince, now: now)
    {
      return
    }
    promises[place].waiting = request
    promises[place].waitingSince = now
    noteWaiting(place)
  }

  /// Askers repeat themselves with every heartbeat, of which a lease has three at least.
  private func isFresh(_ request: LeaseRequest, since: Instant, now: Instant) -> Bool {
    now - since <= request.length / 2
  }

  private mutating func noteWaiting(_ place: Int) {
    guard promises[place].waiting != nil else { return }
    let end = max(promises[place].boot == 0 ? quietUntil : promises[place].until, quietUntil)
    nextAnswer = min(nextAnswer ?? end, end)
  }

  /// Answers the requests whose time has come. True if any was granted: somebody waits for that word.
  package mutating func answerWaiting(now: Instant) -> Bool {
    guard let due = nextAnswer, now >= due else { return false }
    nextAnswer = nil
    var hasGranted = false
    for place in promises.indices {
      guard let request = promises[place].waiting else { continue }
      guard now >= quietUntil, !promises[place].isBinding(now: now) else {
        noteWaiting(place)
        continue
      }
      promises[place].waiting = nil
      guard isFresh(request, since: promises[place].waitingSince, now: now) else { continue }
      grant(request, place, now: now)
      hasGranted = true
    }
    return hasGranted
  }

  /// The boot has let go of the thing, and counts no answer to a request up to `covers`. A promise that rests on a newer request
  /// stands.
  package mutating func release(_ thing: UInt64, boot: UInt64, covers: Instant, now: Instant) {
    guard let place = promises.firstIndex(where: { $0.thing == thing }) else { return }
    if promises[place].released != boot || promises[place].releasedUpTo < covers {
      promises[place].released = boot
      promises[place].releasedUpTo = covers
    }
    if let waiting = promises[place].waiting, waiting.boot == boot, waiting.sentAt <= covers {
      promises[place].waiting = nil
    }
    guard promises[place].boot == boot, promises[place].newest <= covers || faults.contains(.releaseFreesNewer) else {
      return
    }
    free(place, now: now)
    promises[place].isReleased = true
  }

  /// Since when the thing has been promised to nobody but `boot`, as far as this voter knows; in the future while it is. Long ago
  /// where it was let go.
  package func freeSince(_ thing: UInt64, besides boot: UInt64) -> Instant {
    guard let promise = promise(of: thing) else { return quietUntil }
    return promise.boot == boot || promise.isReleased ? Instant(nanoseconds: 0) : max(promise.until, quietUntil)
  }

  /// The boot has ended, and answers for nothing any more.
  package mutating func end(_ boot: UInt64, now: Instant) {
    for place in promises.indices {
      if promises[place].waiting?.boot == boot { promises[place].waiting = nil }
      if promises[place].boot == boot { free(place, now: now) }
    }
  }

  private mutating func free(_ place: Int, now: Instant) {
    promises[place].boot = 0
    promises[place].until = now
    noteWaiting(place)
  }

  package func promise(of thing: UInt64) -> LeasePromise? { promises.first { $0.thing == thing } }

  /// Where the thing is, or may be from now on. Nil if everything is taken.
  private mutating func place(of thing: UInt64, now: Instant) -> Int? {
    let count = promises.count
    for step in 0..<count {
      let place = cursor + step < count ? cursor + step : cursor + step - count
      guard promises[place].thing == thing else { continue }
      cursor = place + 1 < count ? place + 1 : 0
      return place
    }
    // A promise that binds nobody, and that nobody waits for, may be forgotten: a voter may grant the thing to anybody.
    let isFree = { (promise: LeasePromise) in !promise.isBinding(now: now) && promise.waiting == nil }
    let free = count < LeaseLimits.things ? nil : promises.firstIndex(where: isFree)
    guard free != nil || count < LeaseLimits.things else { return nil }
    var promise = LeasePromise()
    promise.thing = thing
    if let free { promises[free] = promise } else { promises.append(promise) }
    return free ?? count
  }
}
