// This node as one of the voters that grant leases, and what it knows of the others. Without quorum VIPs in the cluster it is told
// nothing of voters, and says nothing.

import Primitives
import Quorum

struct Voting: ~Copyable {
  /// A voter by hashes, so that counting allocates nothing.
  private struct Entry {
    var name: UInt64
    var folder: UInt64
  }

  var leases: Leases
  /// Nil until the agent has told of a document.
  private(set) var standing: VoterStanding?
  /// There is a standing. Each look at the optional itself would copy it.
  private(set) var isVoter = false
  private var mark = DocumentMark.none
  private var old: [Entry] = []
  private var new: [Entry] = []
  /// By member slot: the state folder that it votes from, as it says; 0 if it says nothing of that.
  var folders = [UInt64](repeating: 0, count: LeaseLimits.voters)
  /// By member slot: the heartbeat whose requests were taken last. Older ones count nothing.
  var newest = [Instant](repeating: Instant(nanoseconds: .min), count: LeaseLimits.voters)
  /// How far ahead of the node's clock the boot clock is.
  var bootAhead = TimeSpan.zero
  /// The members that the document names, and those that are heard both ways, this node among them: one bit per slot.
  private(set) var named: UInt64 = 0
  var heard: UInt64 = 0
  /// Since when this node does not hear a majority of the voters both ways; nil while it does.
  var cutOffSince: Instant?
  /// A lease was prolonged or won since the shell last looked.
  var hasNews = false

  /// Before the agent has told anything.
  init(boot: UInt64, now: Instant) {
    leases = Leases(boot: boot, ownSlot: 0, things: 0, longestBefore: .zero, now: now)
  }

  /// Allocates. True if the node did not vote before.
  mutating func adopt(_ new: VoterStanding, ownSlot: Int, things: Int, now: Instant, faults: QuorumFaults) -> Bool {
    let isFirst = !isVoter
    if isFirst {
      leases = Leases(
        boot: leases.boot, ownSlot: ownSlot, things: things, longestBefore: new.longest, now: now, faults: faults)
    }
    standing = new
    isVoter = true
    mark = new.accepted.mark
    leases.longest = new.longest
    old = Self.entries(new.accepted.document.old)
    self.new = Self.entries(new.accepted.document.new)
    return isFirst
  }

  private static func entries(_ voters: [Voter]) -> [Entry] {
    voters.map { Entry(name: StableHash.hash($0.name.text), folder: $0.folder) }
  }

  /// After a change of the document, of the members, or of a folder.
  mutating func recount(_ slots: SlotTable) {
    guard let standing else { return }
    folders[leases.ownSlot] = standing.folder
    named = 0
    for entry in old { if let slot = slots.slot(of: entry.name) { named |= 1 << UInt64(slot) } }
    for entry in new { if let slot = slots.slot(of: entry.name) { named |= 1 << UInt64(slot) } }
    leases.adopt(
      mark,
      electorate: Electorate(
        old: mask(old, slots), oldCount: old.count, new: mask(new, slots), newCount: new.count))
  }

  private func mask(_ list: [Entry], _ slots: SlotTable) -> UInt64 {
    var mask: UInt64 = 0
    for entry in list {
      guard let slot = slots.slot(of: entry.name), folders[slot] == entry.folder else { continue }
      mask |= 1 << UInt64(slot)
    }
    return mask
  }

  /// A time of the node's clock on the boot clock, and back.
  func boot(_ now: Instant) -> Instant { now + bootAhead }
  func local(_ boot: Instant) -> Instant { boot.nanoseconds < 0 ? boot : boot - bootAhead }
}
