// The copies of one key in the store.

internal import Primitives

// Unchecked: the lock of its shard guards every variable.
final class Page: @unchecked Sendable {
  /// Pages are evicted from the lowest rank first. So one client's crawl evicts no page that other clients use.
  enum Rank: Int, CaseIterable {
    case askedOnce, askedAgain, askedBySeveral, warm

    /// Beyond this share of the memory, together with the higher ranks, a rank loses its own pages.
    var percent: Int {
      switch self {
      case .askedOnce: 0
      case .askedAgain: 85
      case .askedBySeveral: 80
      case .warm: 75
      }
    }
  }

  /// A further variant replaces another one.
  static let largestVariantCount: Int = 8
  /// The object, its places in the tables and the allocator's share, in bytes.
  private static let overhead: Int = 640

  let key: [UInt8]
  let hash: UInt64
  /// The two identifiers of its `CacheKey`.
  let ids: [UInt64]
  private let firstClient: UInt64
  private let account: MemoryAccount
  /// The oldest comes first.
  var copies: [Copy] = []
  var usedAt: Instant = Instant(nanoseconds: 0)
  var rank: Rank = .askedOnce
  var warmVariant: Variant?
  /// See `PageRequest.isListed`.
  var isListed: Bool = false
  var servedAt: Instant?
  /// The last failure of a request that could have refreshed the page, unless one has succeeded since.
  var failedAt: Instant?
  /// The captures in progress, and the start of the last one.
  var claimCount: Int = 0
  var claimedAt: Instant = Instant(nanoseconds: 0)
  // The shard's table owns the pages, so a long list is not released recursively.
  unowned(unsafe) var older: Page?
  unowned(unsafe) var newer: Page?

  init(key: Text, hash: UInt64, ids: [UInt64], client: UInt64, account: MemoryAccount) {
    (self.key, self.hash, self.ids, firstClient, self.account) = (Array(key), hash, ids, client, account)
    account.add(key.count + Self.overhead)
  }

  deinit { account.add(-key.count - Self.overhead) }

  /// Compares eight bytes at a time, because every response asks.
  func has(_ other: Text) -> Bool {
    guard key.count == other.count else { return false }
    let (wordByteCount, theirs): (Int, UnsafeRawBufferPointer) = (key.count & ~7, UnsafeRawBufferPointer(other))
    return key.withUnsafeBytes { own in
      stride(from: 0, to: wordByteCount, by: 8).allSatisfy {
        own.loadUnaligned(fromByteOffset: $0, as: UInt64.self)
          == theirs.loadUnaligned(fromByteOffset: $0, as: UInt64.self)
      } && (wordByteCount..<own.count).allSatisfy { own[$0] == theirs[$0] }
    }
  }

  var cost: Int { copies.reduce(key.count + Self.overhead) { $0 + $1.cost } }

  func rank(after request: PageRequest) -> Rank {
    if request.isWarming { return .warm }
    if request.client == PageRequest.noClient { return rank }
    let earned: Rank = copies.isEmpty ? .askedOnce : request.client == firstClient ? .askedAgain : .askedBySeveral
    return earned.rawValue > rank.rawValue ? earned : rank
  }

  /// The variant that gives way to `copy`. A client displaces its own ones first, and never the warm one.
  func victim(of copy: Copy) -> Int? {
    let others: [Int] = copies.indices.filter { copies[$0] !== copy && copies[$0].variant != warmVariant }
    return others.first { copies[$0].label.client == copy.label.client } ?? others.first
  }
}
