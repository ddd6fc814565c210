// Two promises about disks. A strict service shows no write that rests on one disk. After the loss of a majority and
// `afloat recover`, the survivor admits no client until an operator accepts the loss.

import Primitives
import Services

extension ServiceSimulation {
  /// Later than the end of any history.
  private static let never: Int64 = 1 << 60

  func serviceSetup(of node: Int) -> ServiceSetup {
    var own: ServiceSetup = service
    own.boot = "\(hosts[node].boot)"
    if setup.worldFault == .continuesAlone { (own.keepsReplica, own.isStrict) = (false, false) }
    return own
  }

  mutating func renewSetups() {
    for node in hosts.indices {
      let own: ServiceSetup = serviceSetup(of: node)
      hosts[node].service?.take(own)
    }
  }

  /// An accepted loss and a first start lift the promise.
  mutating func checkSecondDisk(of writes: Set<Int>, on leader: Int) {
    guard service.keepsReplica, hasRested, restore?.isLossAccepted != true, totals.removals == 0,
      let last: Int = hosts[leader].database?.log.last(where: { writes.contains($0.number) })?.number
    else { return }
    let disks: Int = hosts.count { $0.database?.log.reversed().contains { $0.number == last } ?? false }
    if disks < 2 { fail("n\(leader + 1) acknowledges \(last) on its own disk alone") }
  }

  /// The last round. The survivor may be the leader, a synchronous replica, or a replica that the leader has dropped.
  mutating func recoverFromLostMajority() {
    let survivor: Int = Int(random.below(UInt64(service.databases.count - service.neverLeading.count)))
    guard violation == nil else { return }
    note("--- all nodes but n\(survivor + 1) are lost")
    totals.recoveries += 1
    stopAgent(survivor, until: Self.never)
    if random.chance(1, in: 2) { hosts[survivor].database?.stop() }
    go(for: delay(upTo: 1_000_000_000))
    for node in hosts.indices where node != survivor {
      stopAgent(node, until: Self.never)
      (hosts[node].database, cut[node]) = (nil, .max)
    }
    service.voters = VoterLists([hosts[survivor].name])
    service.voters.era = 1
    let openings: Int = totals.openings
    stranded = []
    start(survivor)
    go(for: 1_500_000_000)
    if totals.openings > openings { return fail("n\(survivor + 1) leads after a recovery, and no loss was accepted") }

    restore = ServiceRestore(node: survivor, wasLeader: false, recent: [], bootedAt: [], isLossAccepted: true)
    tell(survivor, .choose(hosts[survivor].name, acceptsLoss: true))
    go(for: 1_000_000_000)
    // With `strict: yes`, the gate stays shut until a replica streams.
    let isLed: Bool = service.isStrict ? hosts[survivor].database?.role == .leader : hosts[survivor].isGateOpen
    if !isLed { fail("n\(survivor + 1) does not lead after the accepted loss") }
  }
}
