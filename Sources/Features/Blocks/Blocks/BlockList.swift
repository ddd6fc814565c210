// All blocks, as a document that members merge in any order. Times are Unix milliseconds.
//
// The entries are spread over buckets, each with its digest and its next expiry. So a change, an expiry and a repair touch only
// a small part of a long list.

package import Primitives

package struct BlockList: Sendable {
  package static let bucketCount: Int = 256

  private struct Entry {
    var block: Block
    var isActive: Bool

    var nextExpiry: Int64 { isActive ? block.until : block.keptUntil }
  }

  private struct Bucket {
    var entries: [AddressPrefix: Entry] = [:]
    var digest: UInt64 = 0
    /// No entry expires earlier.
    var nextExpiry: Int64 = .max
  }

  private var buckets: [Bucket] = Array(repeating: Bucket(), count: bucketCount)
  /// By network: its state, if that has changed since `takeChanges`.
  private var changes: [AddressPrefix: Bool] = [:]
  /// The blocks in effect.
  package private(set) var count: Int = 0
  /// With the remembered lifts.
  package private(set) var entryCount: Int = 0

  package init() {}

  /// Takes stored entries whatever their dates, because the clock may be unset after a boot.
  package init(stored: [Block], now: Int64) {
    for block in stored where block.keptUntil > now { store(block, now: now) }
  }

  package var active: [Block] { buckets.flatMap { $0.entries.values.filter(\.isActive).map(\.block) } }
  package var entries: [Block] { buckets.indices.flatMap(entries(inBucket:)) }
  package var digests: [UInt64] { buckets.map(\.digest) }
  package var digest: UInt64 { buckets.reduce(0) { $0 ^ $1.digest } }

  /// The block or the remembered lift of exactly this network.
  package subscript(network: AddressPrefix) -> Block? { entry(of: network)?.block }

  /// The narrowest block in effect that contains this network.
  package func block(covering network: AddressPrefix) -> Block? {
    for length in (0...network.length).reversed() {
      guard let wider = AddressPrefix(address: network.address, length: length)?.network else { continue }
      if let entry: Entry = entry(of: wider), entry.isActive { return entry.block }
    }
    return nil
  }

  // MARK: Operators

  /// Replaces an earlier block of the network, also a longer one. Returns the entry for the other members.
  package mutating func block(_ network: AddressPrefix, seconds: Int64, author: String, now: Int64) throws(BlockError)
    -> Block
  {
    try BlockRules.check(seconds: seconds)
    expire(now: now)
    let former: Entry? = entry(of: network)
    guard former?.isActive == true || count < BlockRules.largestCount else {
      throw BlockError("the limit of \(BlockRules.largestCount) blocks is reached (lift some, or block whole networks)")
    }
    guard former != nil || entryCount < BlockRules.largestEntryCount else {
      throw BlockError(
        "the limit of \(BlockRules.largestEntryCount) blocks and lifts is reached "
          + "(a lift counts until its block would have expired, so use shorter blocks)")
    }
    let since: Int64 = max(now, (former?.block.since ?? 0) + 1)
    return store(Block(network, since: since, until: now + seconds * 1_000, author: author), now: now)
  }

  /// Nil if the network has no entry. A repeated lift returns an entry too, since a member may have missed the first.
  package mutating func lift(_ network: AddressPrefix, author: String, now: Int64) -> (entry: Block, wasActive: Bool)? {
    expire(now: now)
    guard let former: Entry = entry(of: network) else { return nil }
    let lift: Block = Block(network, since: max(now, former.block.since + 1), until: 0, author: author)
    return (store(lift, now: now), former.isActive)
  }

  // MARK: Other members

  package enum Merge: Equatable, Sendable {
    /// With the resulting entry.
    case changed(Block)
    /// A later entry has shortened this block, or has undone this lift. It has changed if it is now kept for longer.
    case overruled(changed: Block?)
    case known, expired, datedAhead, full
  }

  package mutating func merge(_ block: Block, now: Int64) -> Merge {
    guard block.keptUntil > now else { return .expired }
    guard block.since <= now + BlockRules.largestLead else { return .datedAhead }
    let former: Block? = entry(of: block.network)?.block
    guard former != nil || entryCount < BlockRules.largestMergedCount else { return .full }
    let merged: Block = store(block, now: now)
    let isOverruled: Bool = block.until > now ? merged.until < block.until : merged.until > now
    if isOverruled { return .overruled(changed: merged == former ? nil : merged) }
    return merged == former ? .known : .changed(merged)
  }

  /// The entries of the buckets that differ from a peer's. After `limit` entries, `next` names the bucket to go on with.
  package func repair(of theirs: [UInt64], from first: Int, limit: Int) -> (blocks: [Block], next: Int?) {
    var blocks: [Block] = []
    for (index, digest) in zip(buckets.indices, theirs) where index >= first && buckets[index].digest != digest {
      if blocks.count >= limit { return (blocks, index) }
      blocks += entries(inBucket: index)
    }
    return (blocks, nil)
  }

  // MARK: Time

  package mutating func expire(now: Int64) {
    for index in buckets.indices where buckets[index].nextExpiry <= now {
      let due: [Block] = buckets[index].entries.values.filter { $0.nextExpiry <= now }.map(\.block)
      for block in due { set(block.keptUntil > now ? Entry(block: block, isActive: false) : nil, for: block.network) }
      buckets[index].nextExpiry = buckets[index].entries.values.lazy.map(\.nextExpiry).min() ?? .max
    }
  }

  /// The networks whose blocks have begun or ended since the last call.
  package mutating func takeChanges() -> (added: [AddressPrefix], removed: [AddressPrefix]) {
    let taken: [AddressPrefix: Bool] = exchange(&changes, with: [:])
    return (taken.filter(\.value).map(\.key), taken.filter { !$0.value }.map(\.key))
  }

  // MARK: Buckets

  private static func bucket(of network: AddressPrefix) -> Int { Int(network.stableHash % UInt64(bucketCount)) }
  private func entry(of network: AddressPrefix) -> Entry? { buckets[Self.bucket(of: network)].entries[network] }
  private func entries(inBucket index: Int) -> [Block] { buckets[index].entries.values.map(\.block) }

  @discardableResult
  private mutating func store(_ block: Block, now: Int64) -> Block {
    let merged: Block = entry(of: block.network)?.block.merged(with: block) ?? block
    set(Entry(block: merged, isActive: merged.until > now), for: block.network)
    return merged
  }

  private mutating func set(_ entry: Entry?, for network: AddressPrefix) {
    let index: Int = Self.bucket(of: network)
    let former: Entry? = exchange(&buckets[index].entries[network], with: entry)
    buckets[index].digest ^= (former?.block.digest ?? 0) ^ (entry?.block.digest ?? 0)
    if let entry { buckets[index].nextExpiry = min(buckets[index].nextExpiry, entry.nextExpiry) }
    entryCount += (entry == nil ? 0 : 1) - (former == nil ? 0 : 1)
    let isActive: Bool = entry?.isActive ?? false
    guard isActive != former?.isActive ?? false else { return }
    count += isActive ? 1 : -1
    changes[network] = isActive
  }
}
