// A part of the store's pages, in one list for each rank, by their last use.

internal import Primitives

struct Shard {
  private struct List {
    unowned(unsafe) var oldest: Page?
    unowned(unsafe) var newest: Page?
    var byteCount: Int = 0

    mutating func append(_ page: Page) {
      page.older = newest
      page.newer = nil
      if let newest { newest.newer = page } else { oldest = page }
      newest = page
      byteCount += page.cost
    }

    mutating func remove(_ page: Page) {
      if let older = page.older { older.newer = page.newer } else { oldest = page.newer }
      if let newer = page.newer { newer.older = page.older } else { newest = page.older }
      byteCount -= page.cost
    }
  }

  /// The pages with one identifier of `CacheKey`. Their copies from before `outdatedAt` are unusable.
  private struct Mark {
    var pageCount: Int = 0
    var outdatedAt: Instant
    /// The `Page.hash` of the earliest pages.
    var hashes: [UInt64] = []
  }

  /// `keys` omits the further pages of one URL, which a client can make by its spellings.
  private static let largestListedCount: Int = 4
  /// Unknown pages share the places for the times of deletions. That may cost a capture, which the next response makes up for.
  private static let deletionCount: Int = 1024

  /// It keeps clients from choosing a page's place.
  private let seed: UInt64
  private var pages: [UInt64: Page] = [:]
  private var deletedAt: [Instant] = Array(repeating: Instant(nanoseconds: .min), count: deletionCount)
  private var marks: [UInt64: Mark] = [:]
  /// By rank.
  private var lists: [List] = Page.Rank.allCases.map { _ in List() }
  private(set) var copyCount: Int = 0

  init(seed: UInt64) { self.seed = seed }

  func page(_ key: Text, hash: UInt64) -> Page? { pages[hash].flatMap { $0.has(key) ? $0 : nil } }

  func keys(_ id: UInt64) -> [[UInt8]] { marks[id]?.hashes.compactMap { pages[$0]?.key } ?? [] }

  func lastDeletion(among ids: [UInt64]) -> Instant {
    ids.reduce(Instant(nanoseconds: .min)) { max($0, deletedAt[place(of: $1)]) }
  }

  func outdatedAt(_ page: Page) -> Instant {
    page.ids.reduce(Instant(nanoseconds: .min)) { max($0, marks[$1]?.outdatedAt ?? $0) }
  }

  /// True if a page has this identifier.
  mutating func outdate(_ id: UInt64, at time: Instant) -> Bool {
    noteDeletion(of: id, at: time)
    guard let mark = marks[id] else { return false }
    marks[id]?.outdatedAt = max(mark.outdatedAt, time)
    return true
  }

  mutating func noteDeletion(of id: UInt64, at time: Instant) {
    deletedAt[place(of: id)] = max(time, deletedAt[place(of: id)])
  }

  private func place(of id: UInt64) -> Int { Int(StableHash.combine(seed, id) % UInt64(Self.deletionCount)) }

  func holds(_ page: Page) -> Bool { pages[page.hash] === page }

  func oldest(_ rank: Page.Rank) -> Page? { lists[rank.rawValue].oldest }
  func byteCount(_ rank: Page.Rank) -> Int { lists[rank.rawValue].byteCount }

  /// It replaces a page with the same hash.
  mutating func insert(_ page: Page, now: Instant) {
    if let other = pages[page.hash] { remove(other) }
    pages[page.hash] = page
    for id in page.ids {
      let first: Mark = Mark(outdatedAt: deletedAt[place(of: id)])
      marks[id, default: first].pageCount += 1
      if marks[id]?.hashes.count ?? 0 < Self.largestListedCount { marks[id]?.hashes.append(page.hash) }
    }
    page.usedAt = now
    link(page)
  }

  mutating func use(_ page: Page, for request: PageRequest, now: Instant) {
    let rank: Page.Rank = page.rank(after: request)
    page.usedAt = now
    if page.rank == rank && page.newer == nil { return }
    unlink(page)
    page.rank = rank
    link(page)
  }

  mutating func remove(_ page: Page) {
    unlink(page)
    pages[page.hash] = nil
    for id in page.ids {
      marks[id]?.pageCount -= 1
      marks[id]?.hashes.removeAll { $0 == page.hash }
      if marks[id]?.pageCount == 0 { marks[id] = nil }
    }
    // A capture may hold the page for long.
    page.copies = []
  }

  /// The page keeps its key and its rank.
  mutating func removeCopies(of page: Page, now: Instant) {
    _ = outdate(page.ids[1], at: now)
    unlink(page)
    page.copies = []
    link(page)
  }

  mutating func remove(where isGone: (CacheKey) -> Bool) {
    for page in pages.values.filter({ $0.key.withUnsafeBufferPointer { isGone(CacheKey($0)) } }) { remove(page) }
  }

  /// False if the page has a later response, which a faster client has fetched meanwhile.
  mutating func add(_ copy: Copy, to page: Page) -> Bool {
    // Another Vary outdates all variants of that pool. Another type for the same Accept shows that the page has changed.
    func competes(_ other: Copy) -> Bool {
      other.variant == copy.variant
        || other.label.accept == copy.label.accept && other.variant.differsOnlyInType(from: copy.variant)
        || other.variant.pool == copy.variant.pool && other.variant.names != copy.variant.names
    }
    if page.copies.contains(where: { competes($0) && $0.madeAt > copy.madeAt }) { return false }
    unlink(page)
    page.copies.removeAll(where: competes)
    page.copies.insert(copy, at: page.copies.firstIndex { $0.madeAt > copy.madeAt } ?? page.copies.count)
    if page.copies.count > Page.largestVariantCount, let victim = page.victim(of: copy) {
      page.copies.remove(at: victim)
    }
    link(page)
    return true
  }

  private mutating func link(_ page: Page) {
    copyCount += page.copies.count
    lists[page.rank.rawValue].append(page)
  }

  private mutating func unlink(_ page: Page) {
    copyCount -= page.copies.count
    lists[page.rank.rawValue].remove(page)
  }
}
