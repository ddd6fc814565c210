// The copies of all workers, within one limit of memory. No call holds two locks, and none copies a body under a lock.

package import HTTP1
package import Primitives
internal import Synchronization

package final class CopyStore: Sendable {
  /// The right to capture one response. It must become a `Capture`, whose end returns it.
  package struct Claim: Sendable {
    let store: CopyStore
    let page: Page
    let client: UInt64
    /// See `Copy.Label.accept`.
    let accept: UInt64
    let isWarming: Bool
  }

  /// The circumstances of a failed request.
  package struct Failure {
    /// The request could itself have refreshed or deleted the copy.
    package let couldRefresh: Bool
    /// A server has had the request, which may thus have provoked its error.
    package let isForwarded: Bool
    /// No single client can have caused this, as it could by filling a queue.
    package let isOutage: Bool

    package init(couldRefresh: Bool, isForwarded: Bool, isOutage: Bool) {
      (self.couldRefresh, self.isForwarded, self.isOutage) = (couldRefresh, isForwarded, isOutage)
    }
  }

  private final class LockedShard: Sendable {
    let state: Mutex<Shard>

    init(seed: UInt64) { state = Mutex(Shard(seed: seed)) }
  }

  /// See `Copy.isFresh`.
  package static let refreshInterval: TimeSpan = .seconds(5)
  /// A capture may evict twice its size, and this much for its page and for concurrent captures.
  private static let spareByteCount: Int = 16 * 1024
  /// Visitors depend on a copy for this long after it was served in an outage.
  private static let outageGap: TimeSpan = .seconds(60)
  /// See `Page.failedAt`.
  private static let failureLifetime: TimeSpan = .seconds(10)
  /// A 304 that would make a head longer renews nothing.
  private static let largestHeadByteCount: Int = 64 * 1024
  private static let shardCount: Int = 1 << CacheKey.shardBitCount

  private let shards: [LockedShard]
  private let account: MemoryAccount = MemoryAccount()
  private let seed: (UInt64, UInt64)
  private let limit: Atomic<Int> = Atomic(0)
  private let largest: Atomic<Int> = Atomic(0)
  private let purgedAt: Atomic<Int64> = Atomic(.min)

  /// A secret `seed` keeps clients from choosing keys that collide.
  package init(seed: (UInt64, UInt64)) {
    (self.seed, shards) = (seed, (0..<Self.shardCount).map { _ in LockedShard(seed: seed.0) })
  }

  /// With unfinished captures, and with evicted copies that clients still read.
  package var byteCount: Int { account.byteCount }
  package var copyCount: Int { shards.reduce(0) { $0 + $1.state.withLock { $0.copyCount } } }
  var largestByteCount: Int { largest.load(ordering: .relaxed) }

  package func setLimits(memory: Int, largest: Int) {
    limit.store(memory, ordering: .relaxed)
    self.largest.store(largest, ordering: .relaxed)
    _ = makeRoom(evictingAtMost: .max)
  }

  // MARK: Reading

  /// The latest copy that suits a failed request. The copies of its own pool come first, and then those of its preferred type.
  package func copy(for request: PageRequest, after failure: Failure, lifetime: TimeSpan, now: Instant) -> Copy? {
    withPage(request.key) { shard, page -> Copy? in
      guard let page else { return nil }
      if failure.couldRefresh { page.failedAt = now }
      let isFailing: Bool = page.failedAt.map { now - $0 < Self.failureLifetime } ?? false
      guard isFailing || failure.isOutage || !failure.isForwarded else { return nil }
      let outdatedAt: Instant = shard.outdatedAt(page)
      let suiting: [Copy] = page.copies.filter {
        $0.madeAt > outdatedAt && now - $0.madeAt <= min(lifetime, $0.lifetime ?? lifetime)
          && $0.variant.hasValues(of: request.lines) && $0.variant.isAccepted(by: request.lines)
      }
      func rank(_ copy: Copy) -> (Int, Int) {
        (copy.variant.pool == request.pool ? 0 : 1, copy.variant.rank(for: request.lines))
      }
      guard let copy = suiting.reversed().min(by: { rank($0) < rank($1) }) else { return nil }
      shard.use(page, for: request, now: now)
      if failure.isOutage { page.servedAt = now }
      return copy
    }
  }

  /// Whether the page has a copy, and no anonymous request for it has failed just now.
  package func isInDoubt(_ key: CacheKey, now: Instant) -> Bool {
    withPage(key) { _, page in
      page?.copies.isEmpty == false && page?.failedAt.map { now - $0 < Self.failureLifetime / 2 } != true
    }
  }

  /// The texts of some keys in the store with this identifier of `CacheKey`.
  package func keys(_ id: UInt64) -> [[UInt8]] { shard(id).state.withLock { $0.keys(id) } }

  package func hasUsableCopy(_ key: CacheKey) -> Bool {
    withPage(key) { shard, page in
      guard let page, let latest = page.copies.last else { return false }
      return latest.madeAt > shard.outdatedAt(page)
    }
  }

  /// See `CacheRule.judge`.
  package func isWarm(_ request: PageRequest) -> Bool {
    request.isListed || request.key.isStartPage || withPage(request.key) { _, page in page?.isListed == true }
  }

  // MARK: Writing

  /// Nil if the response need not be captured.
  package func claim(_ request: PageRequest, coding: Text, type: Text, now: Instant) -> Claim? {
    withPage(request.key) { shard, known -> Claim? in
      let ids: [UInt64] = known?.ids ?? [request.key.urlID, request.key.id]
      known?.failedAt = nil
      if precedesDeletion(request, at: known.map(shard.outdatedAt) ?? shard.lastDeletion(among: ids)) { return nil }
      let page: Page =
        known
        ?? Page(key: request.key.text, hash: hash(request.key), ids: ids, client: request.client, account: account)
      if known == nil { shard.insert(page, now: now) }
      if request.isListed { page.isListed = true }
      shard.use(page, for: request, now: now)
      let outdatedAt: Instant = shard.outdatedAt(page)
      let isBusy: Bool =
        page.claimCount > 0 && page.claimedAt > outdatedAt && now - page.claimedAt < Self.refreshInterval
      let isFresh: Bool = page.copies.contains {
        $0.madeAt > outdatedAt && $0.isFresh(at: now) && $0.variant.pool == request.pool && $0.variant.hasCoding(coding)
          && $0.variant.hasType(type) && $0.variant.hasValues(of: request.lines)
      }
      if !request.isWarming && (isBusy || isFresh) { return nil }
      page.claimCount += 1
      page.claimedAt = now
      let accept: UInt64 = SipHash.tag(Variant.accept(in: request.lines), key: seed)
      return Claim(store: self, page: page, client: request.client, accept: accept, isWarming: request.isWarming)
    }
  }

  /// The server has responded with 304, so the copies that it confirms are as good as new. Behind a CDN, few other responses come.
  /// `response` has no hop-by-hop headers.
  package func renew(_ request: PageRequest, response: HeadFields, by rule: CacheRule, now: Instant) {
    let due: [Copy] = withPage(request.key) { shard, page -> [Copy] in
      guard let page, !precedesDeletion(request, at: shard.outdatedAt(page)) else { return [] }
      page.failedAt = nil
      shard.use(page, for: request, now: now)
      let outdatedAt: Instant = shard.outdatedAt(page)
      return page.copies.filter {
        $0.variant.pool == request.pool && $0.variant.hasValues(of: request.lines)
          && $0.isConfirmed(by: response, to: request.lines)
          && ($0.madeAt <= outdatedAt || !$0.isFresh(at: now) || $0.isUpdated(by: response, at: now))
      }
    }
    for copy in due {
      guard copy.variant.covers(Variant(response: response, coding: Text(""), request: request.lines, pool: 0)) else {
        _ = outdate(request.key.id, at: now)
        return
      }
      guard let renewed = copy.head(updatedBy: response).withUnsafeBufferPointer({ renewed(copy, head: $0, rule, now) })
      else {
        continue
      }
      withPage(request.key) { shard, page in
        if let page, page.copies.contains(where: { $0 === copy }) { _ = shard.add(renewed, to: page) }
      }
    }
  }

  private func renewed(_ copy: Copy, head: Text, _ rule: CacheRule, _ now: Instant) -> Copy? {
    // The body stays the same, and has been called public.
    guard head.count <= Self.largestHeadByteCount,
      case .store(_, _, let largestAge) = rule.judge(status: 200, framing: .counted, HeadFields(head), isWarm: true),
      let block = makeBlock(capacity: head.count, overhead: Capture.overhead)
    else { return nil }
    block.append(Text(rebasing: head.dropLast(2)))
    let age: Int64 = Copy.age(in: HeadFields(head))
    return copy.renewed(
      head: block,
      Copy.Label(
        variant: copy.variant, client: copy.label.client, accept: copy.label.accept, madeAt: now, firstAge: age,
        largestAge: largestAge))
  }

  /// Whether the request may have got content that was deleted meanwhile.
  private func precedesDeletion(_ request: PageRequest, at time: Instant) -> Bool {
    request.began.nanoseconds <= purgedAt.load(ordering: .relaxed) || request.began <= time
  }

  func endClaim(of page: Page) {
    shard(page.ids[0]).state.withLock { shard in
      page.claimCount -= 1
      if page.claimCount == 0 && page.copies.isEmpty && shard.holds(page) { shard.remove(page) }
    }
  }

  func add(_ copy: Copy, to page: Page, isWarm: Bool) -> Bool {
    shard(page.ids[0]).state.withLock { shard in
      if isWarm { page.warmVariant = copy.variant }
      return shard.holds(page) && copy.madeAt > shard.outdatedAt(page) && shard.add(copy, to: page)
    }
  }

  // MARK: Deleting

  /// Deletes all variants of all pools. Responses in progress then come to nothing. Returns whether the page was known.
  /// `isRefusal`: the server may have refused only this client, such as a bot. The copy then stays while visitors depend on it,
  /// and the result is nil. `keepsKey`: the page stays known, so that it can be fetched again.
  package func delete(_ key: CacheKey, isRefusal: Bool = false, keepsKey: Bool = false, now: Instant) -> Bool? {
    withPage(key) { shard, page -> Bool? in
      shard.noteDeletion(of: page?.ids[1] ?? key.id, at: now)
      guard let page else { return false }
      if isRefusal, let servedAt = page.servedAt, now - servedAt < Self.outageGap { return nil }
      if keepsKey { shard.removeCopies(of: page, now: now) } else { shard.remove(page) }
      return true
    }
  }

  /// Makes the earlier copies with this identifier of `CacheKey` unusable, until a response replaces or confirms them.
  /// Returns whether such a page is known.
  package func outdate(_ id: UInt64, at time: Instant) -> Bool { shard(id).state.withLock { $0.outdate(id, at: time) } }

  package func purge(now: Instant, where isGone: (CacheKey) -> Bool) {
    purgedAt.store(now.nanoseconds, ordering: .relaxed)
    for shard in shards { shard.state.withLock { $0.remove(where: isGone) } }
  }

  // MARK: Memory

  /// Nil if no room can be made.
  func makeBlock(capacity: Int, overhead: Int) -> Block? {
    let cost: Int = capacity + overhead
    account.add(cost)
    if makeRoom(evictingAtMost: 2 * cost + Self.spareByteCount) {
      return Block(capacity: capacity, cost: cost, account: account)
    }
    account.add(-cost)
    return nil
  }

  /// An evicted copy frees nothing while a client reads it, so without a bound one call could empty the store.
  private func makeRoom(evictingAtMost byteCount: Int) -> Bool {
    let limit: Int = limit.load(ordering: .relaxed)
    var allowance: Int = byteCount
    while account.byteCount > limit, allowance > 0, let freed = evictOldest(limit: limit) { allowance -= freed }
    return account.byteCount <= limit
  }

  private func evictOldest(limit: Int) -> Int? {
    var above: Int = 0
    let crowded: Page.Rank? = Page.Rank.allCases.reversed().first { rank in
      let own: Int = shards.reduce(0) { $0 + $1.state.withLock { $0.byteCount(rank) } }
      above += own
      return own > 0 && above > limit / 100 * rank.percent
    }
    guard let rank = crowded else { return nil }
    var (chosen, oldest): (LockedShard?, Instant) = (nil, .distantFuture)
    for shard in shards {
      guard let usedAt = shard.state.withLock({ $0.oldest(rank)?.usedAt }), usedAt < oldest else {
        continue
      }
      (chosen, oldest) = (shard, usedAt)
    }
    return chosen?.state.withLock { shard -> Int? in
      guard let page = shard.oldest(rank) else { return nil }
      let cost: Int = page.cost
      shard.remove(page)
      return cost
    }
  }

  private func hash(_ key: CacheKey) -> UInt64 { SipHash.tag(key.text, key: seed) }

  private func shard(_ id: UInt64) -> LockedShard {
    shards[Int(id >> UInt64(UInt64.bitWidth - CacheKey.shardBitCount))]
  }

  private func withPage<Result: Sendable>(_ key: CacheKey, _ body: (inout Shard, Page?) -> Result) -> Result {
    let hash: UInt64 = hash(key)
    return shard(key.urlID).state.withLock { shard in
      let page: Page? = shard.page(key.text, hash: hash)
      return body(&shard, page)
    }
  }
}
