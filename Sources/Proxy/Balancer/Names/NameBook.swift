// What is known of the names of servers. A name keeps its address while that is one of its addresses, and while nobody says
// which they are: DNS that is away takes no server away.

internal import Control
internal import Kernel
internal import Primitives

struct NameBook {
  /// Between two look-ups of a name that stands for one server.
  static let interval = TimeSpan.seconds(10)
  /// A first look-up that takes longer has failed, whatever it may still say.
  static let patience = TimeSpan.seconds(10)

  struct Entry: Equatable {
    /// The one that stands for a server.
    var address: IPAddress?
    /// In a stable order.
    var all: [IPAddress] = []
    /// Of the last look-up, in words; empty if it went well, or has not ended.
    var failure = ""
    /// Of the addresses that were left out, in words.
    var refused: String?
    /// When it was first asked for; what is not known since then for too long is not known.
    var since = Instant(nanoseconds: 0)
    var interval = NameBook.interval
    var due = Instant.distantFuture
    /// The addresses come from an earlier name, resolver or literal address, and no look-up has succeeded since.
    var isBorrowed = false
    /// Nil until the name is configured.
    var resolvers: [Endpoint]?
  }

  private(set) var entries: [String: Entry] = [:]
  /// Names whose addresses are the servers of each pool.
  private var discovered: [(pool: String, name: String)] = []

  /// Before a configuration is in force: names that are new in it begin with the addresses that the same servers have now.
  /// Where a name stands for one server and for all servers of a pool, it has the address of the one and all of the other.
  mutating func inherit(_ next: BalancerConfiguration, from running: BalancerConfiguration) {
    let pools = next.pools.compactMap { pool in
      running.pools.first { $0.name == pool.name }.map { (pool, $0) }
    }
    var isNew: Set<String> = []
    for (pool, before) in pools where pool.servers.contains(where: { $0.hostName != nil }) {
      let earlier = Dictionary(before.servers.filter(\.hasAddress).map { ($0.name, $0) }) { first, _ in first }
      for server in pool.servers {
        guard let name = server.hostName, entries[name] == nil,
          let old = earlier[server.name]
        else { continue }
        entries[name] = Entry(
          address: old.endpoint.address, all: [old.endpoint.address], isBorrowed: old.hostName != name)
        isNew.insert(name)
      }
    }
    for (pool, before) in pools where before.discovery != nil && !before.servers.isEmpty {
      guard let name = pool.discovery?.name, entries[name] == nil || isNew.contains(name) else { continue }
      isNew.insert(name)
      let all = before.servers.map(\.endpoint.address)
      let known = entries[name] ?? Entry(address: all[0])
      // Another pool of that name may have known fewer.
      if all.count >= known.all.count {
        entries[name] = Entry(address: known.address, all: all, isBorrowed: before.discovery?.name != name)
      }
    }
  }

  /// The names of a configuration; what is known of those that stay is kept. All are to be looked up now.
  mutating func configure(_ configuration: BalancerConfiguration, now: Instant) -> [NameResolver.Query] {
    var next: [String: Entry] = [:]
    func use(_ name: String, _ interval: TimeSpan, _ resolvers: [Endpoint]) {
      var entry = next[name] ?? entries[name] ?? Entry(since: now)
      entry.interval = next[name].map { min($0.interval, interval) } ?? interval
      entry.due = now
      if entry.resolvers ?? resolvers != resolvers, entry.address != nil { entry.isBorrowed = true }
      entry.resolvers = resolvers
      next[name] = entry
    }
    for pool in configuration.pools {
      for case let name? in pool.servers.map(\.hostName) { use(name, Self.interval, pool.resolvers) }
      if let discovery = pool.discovery { use(discovery.name, discovery.refresh, pool.resolvers) }
    }
    entries = next
    discovered = configuration.pools.compactMap { pool in pool.discovery.map { (pool.name, $0.name) } }
    return beginRound(now)
  }

  var nextRound: Instant { entries.values.reduce(.distantFuture) { min($0, $1.due) } }

  /// The names that are to be looked up now.
  mutating func beginRound(_ now: Instant) -> [NameResolver.Query] {
    let due = entries.filter { $0.value.due <= now }
    for (name, entry) in due { entries[name]?.due = now + entry.interval }
    return due.keys.sorted().map { NameResolver.Query(name: $0, resolvers: due[$0]?.resolvers ?? []) }
  }

  /// An answer has come. Returns what its servers have to do with it, in words; nil if nothing changes for them.
  mutating func take(_ name: String, _ result: Result<NameAnswer, NameFault>) -> String? {
    guard let before = entries[name] else { return nil }
    switch result {
    case .success(let answer):
      let addresses = answer.addresses
      entries[name]?.refused = answer.refused
      let kept = before.address.flatMap { addresses.contains($0) ? $0 : nil }
      guard let address = kept ?? addresses.first else { return nil }
      entries[name]?.address = address
      entries[name]?.all = addresses
      entries[name]?.failure = ""
      entries[name]?.isBorrowed = false
      if address == before.address { return nil }
      return "\(name) resolves to \(address)" + (before.address.map { " now, instead of \($0)" } ?? "")
    case .failure(let fault):
      entries[name]?.failure = "cannot resolve \(name): \(fault.words)"
      return before.address == nil && before.failure.isEmpty ? entries[name]?.failure : nil
    }
  }

  var addresses: [String: IPAddress] { entries.compactMapValues(\.address) }
  var allAddresses: [String: [IPAddress]] { entries.mapValues(\.all) }

  /// Pools whose servers are not known, or not lately, and addresses that are not used.
  var warnings: [String] {
    discovered.compactMap { pool, name in
      guard let entry = entries[name], !entry.failure.isEmpty else { return nil }
      return "pool \(pool) " + (entry.all.isEmpty ? "has no servers: " : "keeps its last known servers: ")
        + entry.failure
    }
      + entries.sorted { $0.key < $1.key }.compactMap { name, entry in
        entry.failure.isEmpty ? entry.refused.map { "\(name): \($0)" } : nil
      }
  }

  /// Pools whose servers are addresses of a name that is being looked up for the first time.
  func unknownPools(_ now: Instant) -> Set<String> {
    Set(
      discovered.filter { _, name in
        guard let entry = entries[name], entry.all.isEmpty, entry.failure.isEmpty else { return false }
        return now - entry.since < Self.patience
      }.map(\.pool))
  }
}
