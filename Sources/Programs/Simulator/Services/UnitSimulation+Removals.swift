// The late rounds of a service without data: removals, a rename, a restore and a recovery. A removed unit goes on running.

internal import Primitives
internal import Services

extension UnitSimulation {
  private mutating func pick() -> Int { Int(random.below(UInt64(hosts.count))) }

  /// The members remove the service one by one during a chaos. They add it again under the same name, or all under a new one.
  mutating func changeConfigurations() {
    guard violation == nil else { return }
    let isRename: Bool = random.chance(1, in: 2)
    note("--- chaos, and the service is \(isRename ? "renamed" : "removed and added")")
    if isRename { totals.renames += 1 } else { totals.removals += 1 }
    for _ in 0..<16 {
      // A failover needs a calm moment.
      isHealed = random.chance(1, in: 2)
      if isHealed, random.chance(1, in: 2) { heal() }
      go(for: Int64(random.below(isHealed ? 2_500_000_000 : 500_000_000)))
      let node: Int = pick()
      if isRename { rename(on: node) } else { setRemoved(random.chance(3, in: 5), on: node) }
    }
    heal()
    for _ in 0..<60 where isRename && hosts.contains(where: { $0.formerDisk == nil }) {
      for node in hosts.indices { rename(on: node) }
      go(for: 250_000_000)
    }
    for node in hosts.indices where !isRename { setRemoved(false, on: node) }
    waitForLeader()
  }

  /// The new service waits on each node until the old one has ended there.
  private mutating func rename(on node: Int) {
    guard hosts[node].formerDisk == nil else { return }
    guard hosts[node].hasEnded else { return setRemoved(true, on: node) }
    (hosts[node].formerDisk, hosts[node].disk) = (hosts[node].disk, RecordVoter())
    setRemoved(false, on: node)
  }

  private mutating func setRemoved(_ hasRemoved: Bool, on node: Int) {
    guard hasRemoved != hosts[node].hasRemoved else { return }
    note("n\(node + 1) \(hasRemoved ? "removes" : "adds") the service")
    hosts[node].hasRemoved = hasRemoved
    if hosts[node].service == nil, !hasRemoved { hosts[node].disk.noteRemoval() }
    tell(node, .removing(hasRemoved))
    if exchange(&hosts[node].hasEnded, with: false) { start(node) }
  }

  mutating func endIfDue(_ node: Int) {
    guard let service: ServiceNode = hosts[node].service, service.hasEnded else { return }
    note("the service ends on n\(node + 1)")
    // The last hook still has its effect.
    if case .promote(let term) = service.copy.running { hosts[node].runs = term }
    if holder == node { revoke() }
    hosts[node].disk.noteRemoval()
    (hosts[node].service, hosts[node].hasEnded, hosts[node].stands) = (nil, true, false)
    hosts[node].hook += 1
    checkRunsOnce()
  }

  /// An agent without the service responds from its disk.
  mutating func deliver(_ message: ServiceMessage, from: Int, to: Int, isRenamed: Bool) {
    let hasSameName: Bool = isRenamed == (hosts[to].formerDisk != nil)
    if hasSameName, !hosts[to].hasEnded { return tell(to, .message(message, from: hosts[from].name)) }
    guard case .removing = message else { return }
    let stamp: Stamp? = (hosts[to].formerDisk ?? hosts[to].disk).accepted?.stamp
    queue.push(at: now + 500_000, .arrive(.removed(stamp), from: to, to: from, isRenamed: isRenamed))
  }

  /// All machines lose power. One returns from a snapshot, or only one returns and is recovered.
  mutating func loseMachines() {
    guard violation == nil else { return }
    let (node, isRestore): (Int, Bool) = (Int(random.below(UInt64(service.databases.count))), random.chance(1, in: 2))
    let snapshot: RecordVoter = hosts[node].disk
    if let holder { tell(holder, .move(to: hosts[pick()].name)) }
    go(for: 500_000_000)
    note("--- power cut, and n\(node + 1) is \(isRestore ? "restored" : "recovered")")
    for one in hosts.indices {
      hosts[one].runs = nil
      stopAgent(one, for: 3_000_000_000)
      if !isRestore, one != node { (hosts[one].hasEnded, cut[one]) = (true, .max) }
    }
    if isRestore {
      totals.restores += 1
      hosts[node].disk = snapshot
    } else {
      totals.recoveries += 1
      service.voters = VoterLists([hosts[node].name])
      service.voters.era = 1
    }
    waitForLeader()
  }
}
