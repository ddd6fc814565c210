// The document of blocks: its merges, its expiry, its limits and its file.

import Blocks
import Primitives
import Testing

@Suite struct `The list of blocks` {
  private let start: Int64 = 1_800_000_000_000

  private func host(_ number: Int) -> AddressPrefix {
    AddressPrefix(only: IPAddress(v6High: 0x2001_0db8 << 32, low: UInt64(number)))
  }

  /// Returns the number of entries that have travelled.
  @discardableResult
  private func repair(_ list: inout BlockList, from other: BlockList, now: Int64, limit: Int = 3) -> Int {
    var (next, count): (Int?, Int) = (0, 0)
    while let first: Int = next {
      let round = other.repair(of: list.digests, from: first, limit: limit)
      for block in [Block](lines: round.blocks.lines) { _ = list.merge(block, now: now) }
      (next, count) = (round.next, count + round.blocks.count)
    }
    return count
  }

  @Test(arguments: 1...40 as ClosedRange<UInt64>) func `becomes the same on all members, and so in their balancers`(
    _ seed: UInt64
  ) throws {
    var random: SeededRandom = SeededRandom(seed: seed)
    func pick(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }
    var lists: [BlockList] = Array(repeating: BlockList(), count: 3)
    var balancers: [Set<AddressPrefix>] = Array(repeating: [], count: 3)
    var (sent, now): ([Block], Int64) = ([], start)
    for _ in 0..<200 {
      now += Int64(pick(3) * 400)
      let (member, network): (Int, AddressPrefix) = (pick(3), host(pick(8)))
      switch pick(5) {
      case 0, 1: sent.append(try lists[member].block(network, seconds: Int64(1 + pick(30)), author: "a", now: now))
      case 2: if let lift = lists[member].lift(network, author: "b", now: now) { sent.append(lift.entry) }
      case 3: if !sent.isEmpty { _ = lists[member].merge(sent[pick(sent.count)], now: now) }
      default:
        let other: BlockList = lists[pick(3)]
        repair(&lists[member], from: other, now: now)
      }
      lists[member].expire(now: now)
      let (added, removed) = lists[member].takeChanges()
      balancers[member] = balancers[member].subtracting(removed).union(added)
      #expect(balancers[member] == Set(lists[member].active.map(\.network)))
      #expect(lists[member].active.allSatisfy { $0.until > now } && lists[member].count == balancers[member].count)
    }
    for member in 0..<3 { lists[member].expire(now: now) }
    for (member, source) in [(0, 1), (0, 2), (1, 0), (2, 0)] {
      let other: BlockList = lists[source]
      repair(&lists[member], from: other, now: now)
    }
    #expect(Set(lists.map(\.digest)).count == 1 && Set(lists.map { Set($0.entries.map(\.line)) }).count == 1)
    lists[0].expire(now: now + 30_000)
    #expect(lists[0].entryCount == 0 && lists[0].digest == 0)
  }

  @Test func `takes no lifted, shortened or expired block back from a returning member`() throws {
    var list: BlockList = BlockList()
    for number in 1...4 { _ = try list.block(host(number), seconds: number == 3 ? 5 : 100, author: "a", now: start) }
    let returning: BlockList = list
    _ = list.lift(host(1), author: "a", now: start)
    _ = try list.block(host(2), seconds: 1, author: "a", now: start)
    list.expire(now: start + 50_000)
    repair(&list, from: returning, now: start + 50_000)
    #expect(list.active.map(\.network) == [host(4)] && list.entryCount == 3)
    list.expire(now: start + 100_000)
    repair(&list, from: returning, now: start + 100_000)
    #expect(list.entryCount == 0)
  }

  @Test func `takes no entry from a clock that is far ahead, and loses none by a clock that is behind`() throws {
    var (ahead, other): (BlockList, BlockList) = (BlockList(), BlockList())
    let near: Block = try ahead.block(host(1), seconds: 90_000, author: "a", now: start + 60_000)
    let far: Block = try ahead.block(host(2), seconds: 60, author: "a", now: start + 86_400_000)
    let results: [BlockList.Merge] = [other.merge(near, now: start), other.merge(far, now: start)]
    #expect(results == [.changed(near), .datedAhead])
    ahead.expire(now: 0)
    #expect(ahead.count == 2 && BlockList(stored: ahead.entries, now: 0).count == 2)
  }

  @Test func `tells a sender whose block a later command has shortened, but not one that it has extended`() throws {
    var list: BlockList = BlockList()
    _ = try list.block(host(1), seconds: 60, author: "a", now: start + 5)
    let results: [BlockList.Merge] = [start + 60_000, start + 60_005, 0].map {
      list.merge(Block(host(1), since: start, until: $0, author: "b"), now: start)
    }
    #expect(results == [.known, .known, .expired])
    let longer: BlockList.Merge = list.merge(
      Block(host(1), since: start, until: start + 90_000, author: "b"), now: start)
    #expect(longer == .overruled(changed: list[host(1)]) && list[host(1)]?.until == start + 60_005)
  }

  @Test func `has room for 100,000 blocks that expire, and refuses one beyond its limit`() throws {
    var list: BlockList = BlockList()
    for number in 0..<100_000 { _ = try list.block(host(number), seconds: 2, author: "a", now: start + Int64(number)) }
    #expect(list.count == 2_000 && list.entryCount == 2_000)
    let now: Int64 = start + 200_000
    for number in 0..<BlockRules.largestCount { _ = try list.block(host(number), seconds: 60, author: "a", now: now) }
    var peer: BlockList = list
    #expect(throws: BlockError.self) { try list.block(host(999_999), seconds: 60, author: "a", now: now) }
    _ = try list.block(host(0), seconds: 90, author: "a", now: now)
    _ = list.lift(host(1), author: "a", now: now)
    _ = try list.block(host(999_999), seconds: 60, author: "a", now: now)
    let travelled: Int = repair(&peer, from: list, now: now)
    #expect(peer.digest == list.digest && travelled < 400)
  }

  @Test func `reads a stored file of format 1, also after a crash in an append`() throws {
    let text: String = """
      afloat-blocks 1
      203.0.113.7/32 1800000000000 1800003600000 1800003600000 root (for ann)
      2001:db8:1::/64 1800000000000 1800003600000 1800003600000 root
      2001:db8:1::/64 1800000001000 0 1800003600000 root

      """
    let journal: BlockJournal = try BlockJournal(bytes: Array((text + "198.51.100.0/24 18000").utf8))
    #expect(journal.bytes == Array(text.utf8) && journal.damagedCount == 0)
    let list: BlockList = BlockList(stored: journal.blocks, now: start + 2_000)
    #expect(list.active.map { "\($0.network.shortText) \($0.author)" } == ["203.0.113.7 root (for ann)"])
    #expect(try BlockJournal(bytes: Array((text + "203.0.113.8 1 x\n").utf8)).damagedCount == 1)
    #expect(throws: BlockError.self) { try BlockJournal(bytes: Array("afloat-blocks 2\n".utf8)) }
  }

  @Test(
    arguments: [
      ("203.0.113.7", "203.0.113.7"), ("::ffff:203.0.113.0/120", "203.0.113.0/24"), ("2001:DB8::/32", "2001:db8::/32"),
      ("203.0.113.7/24", nil), ("0.0.0.0/0", nil), ("::ffff:0:0/96", nil), ("2001:db8::/31", nil), ("example.org", nil),
    ] as [(String, String?)])
  func `takes only addresses and narrow networks`(_ text: String, _ expected: String?) {
    #expect((try? BlockRules.network(text))?.shortText == expected)
  }

  @Test(arguments: [
    ("192.0.2.0/24", false), ("198.51.100.9", false), ("127.0.0.2", false), ("192.0.2.12", true),
    ("203.0.113.0/24", true),
  ])
  func `spares the protected networks`(_ text: String, _ isAllowed: Bool) throws {
    var protected: ProtectedNetworks = ProtectedNetworks()
    protected.add(["192.0.2.11/32", "198.51.100.0/24", "0.0.0.0/0"].compactMap { AddressPrefix($0) }, as: "a proxy")
    let network: AddressPrefix = try BlockRules.network(text)
    #expect(((try? protected.check(network)) != nil) == isAllowed)
  }
}
