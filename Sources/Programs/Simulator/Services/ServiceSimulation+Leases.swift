// No lease, no leader. A running agent demotes a primary that has lacked the lease for the grace period, except in a pause.
// A removed service loses its fence only where no other node leads, or ever will.

import Primitives
import Services

/// The world's own account of one node's lease and configuration.
struct LeaseAccount {
  /// Since then the database has been a primary without the lease.
  var leaselessSince: Int64?
  /// The last moment of a pause, or of a stopped agent.
  var unwatchedAt: Int64 = 0
  var hasRemoved: Bool = false
  var hasEnded: Bool = false
  /// The service has ended here, with a primary of this term.
  var unfencedTerm: Term?
}

extension ServiceSimulation {
  /// For a check and a `demote`, of which several may fail in a row.
  private static let hookTime: Int64 = 600_000_000

  mutating func checkLeaselessPrimaries() {
    for node in hosts.indices {
      if hosts[node].service == nil || hosts[node].pause.isPaused { hosts[node].account.unwatchedAt = now }
      guard hosts[node].database?.role == .leader, !hosts[node].hasLease, hosts[node].service != nil,
        !hosts[node].pause.isPaused, let record: ServiceRecord = hosts[node].disk.record,
        record.history.identity == hosts[node].database?.identity
      else {
        hosts[node].account.leaselessSince = nil
        continue
      }
      let since: Int64 = hosts[node].account.leaselessSince ?? now
      hosts[node].account.leaselessSince = since
      let end: Int64 = max(
        since + service.gracePeriod.nanoseconds, hosts[node].account.unwatchedAt + service.startGracePeriod.nanoseconds)
      if now > end + Self.hookTime { fail("n\(node + 1) stays a primary without the lease") }
    }
  }

  // MARK: Removals

  /// The last round. The members remove the service one by one during a chaos, and some take that back. Then it returns, perhaps
  /// under another name.
  mutating func removeOneByOne() {
    guard violation == nil else { return }
    note("--- chaos, and the members remove the service")
    totals.removals += 1
    // Its primary then goes on beside a successor.
    if let leader: Int = hosts.firstIndex(where: \.isGateOpen), random.chance(1, in: 3) {
      stopAgent(leader, until: now + 5_000_000_000)
    }
    for _ in 0..<12 {
      // A failover needs a calm moment.
      isHealed = random.chance(1, in: 2)
      go(for: delay(upTo: 400_000_000))
      let node: Int = Int(random.below(UInt64(hosts.count)))
      if !hosts[node].account.hasEnded { setRemoved(random.chance(5, in: 6), on: node) }
    }
    heal()
    for node in hosts.indices { setRemoved(true, on: node) }
    for _ in 0..<60 where !hosts.allSatisfy(\.account.hasEnded) { go(for: 250_000_000) }
    guard hosts.allSatisfy(\.account.hasEnded) else { return fail("all have removed the service, and it does not end") }
    go(for: 400_000_000)
    let isRenamed: Bool = random.chance(1, in: 2)
    if isRenamed { totals.renames += 1 }
    note("--- the service is added\(isRenamed ? " under another name" : "")")
    for node in hosts.indices {
      hosts[node].account = LeaseAccount()
      if isRenamed { (hosts[node].disk, hosts[node].watermark) = (RecordVoter(), nil) }
    }
    heal()
    go(for: 1_500_000_000)
  }

  private mutating func setRemoved(_ hasRemoved: Bool, on node: Int) {
    guard hasRemoved != hosts[node].account.hasRemoved else { return }
    note("n\(node + 1) \(hasRemoved ? "removes" : "adds") the service")
    hosts[node].account.hasRemoved = hasRemoved
    if hosts[node].service == nil, !hasRemoved { hosts[node].disk.noteRemoval() }
    tell(node, .removing(hasRemoved))
  }

  mutating func endIfDue(_ node: Int) {
    guard hosts[node].service?.hasEnded == true else { return }
    note("the service ends on n\(node + 1)")
    let term: Term? = hosts[node].disk.record == nil ? nil : hosts[node].disk.accepted?.stamp.term
    hosts[node].disk.noteRemoval()
    (hosts[node].service, hosts[node].account.hasEnded) = (nil, true)
    (hosts[node].isGateOpen, hosts[node].hasLease, hosts[node].stands) = (false, false, false)
    guard hosts[node].database?.role == .leader, let term else { return }
    if let other: Int = hosts.firstIndex(where: { $0.account.unfencedTerm != nil }) {
      fail("n\(other + 1) and n\(node + 1) are primaries without a fence")
    }
    hosts[node].account.unfencedTerm = term
    checkUnfencedPrimary()
  }

  mutating func checkUnfencedPrimary() {
    guard let newest,
      let node: Int = hosts.firstIndex(where: { $0.account.unfencedTerm.map { $0 < newest.term } ?? false }),
      node != newest.node
    else { return }
    fail("n\(node + 1) is a primary without a fence, and n\(newest.node + 1) has led after it")
  }

  /// The agent responds from its disk.
  mutating func answerAfterEnd(_ message: ServiceMessage, from: Int, to: Int) {
    guard hosts[to].account.hasEnded, case .removing = message else { return }
    queue.push(
      at: now + delay(upTo: UInt64(lateness)), .arrive(.removed(hosts[to].disk.accepted?.stamp), from: to, to: from))
  }
}
