// Invariants of VIPs with `quorum: majority`, beside everything else.
//
// LEASE never, whatever the network does, are two hosts open for one such VIP; only a machine whose clocks have stood still may be
// until its lease ends by them. MAJORITY a VIP has a holder as long as some host that may take it is linked with a majority of
// the voters.

import ClusterNode
import Membership
import Primitives
import Quorum

extension Simulation {
  mutating func checkLeases() {
    for vip in 0..<vipCount {
      var first: Int?
      for host in 0..<count where hosts[host].gates[vip] > now {
        watch.openAt[vip] = now
        guard now >= hosts[host].leaseExcusedUntil else { continue }
        if let first {
          violate("LEASE", "n\(first + 1) and n\(host + 1) are both open for vip\(vip)")
          return
        }
        first = host
      }
    }
  }

  /// Call before anything changes. By then the network and the hosts have been as they are for a while.
  mutating func checkMajority() {
    let patience =
      atMost(8 * longestDetection() + LeaseLimits.promise(for: leaseLength).nanoseconds)
      + 64 * heartbeat.nanoseconds + 200_000_000
    guard network.loss == 0, network.lossChangedAt <= now - patience,
      network.delay.upperBound < quickestHeartbeat.nanoseconds / 2
    else { return }
    for vip in 0..<vipCount where now - watch.openAt[vip] > patience {
      for host in 0..<count
      where canLead(host, vip, since: now - patience) && !isRefused(host, vip, since: now - patience) {
        violate("MAJORITY", "vip\(vip) has no holder, and n\(host + 1) is linked with a majority")
      }
    }
  }

  mutating func noteRefusal(_ host: Int, _ vip: Int) {
    nodes[host].snapshot(into: &watch.status, now: clocks[host].local(now))
    if let until = watch.status.vips[vip].failedUntil { watch.refusedUntil[vip][host] = clocks[host].trueTime(until) }
  }

  /// It has waited to try the address again at some moment since then.
  private mutating func isRefused(_ host: Int, _ vip: Int, since time: Int64) -> Bool {
    noteRefusal(host, vip)
    return watch.refusedUntil[vip][host, default: .min] > time
  }

  private func canLead(_ host: Int, _ vip: Int, since time: Int64) -> Bool {
    guard isWell(host, since: time), mayHold(host), !hosts[host].refusesSends, !hosts[host].draining,
      hosts[host].balancerReady, hosts[host].hasCarrier,
      hasCarrier(host, vip), !hosts[host].lacksLastVIP, hosts[host].changedAt <= time, hosts[host].hands.isEmpty,
      !watch.answersLost, let document = voters[host].disk.accepted?.document
    else { return false }
    // A voter may be enough by itself, but not one that nobody has heard since it started.
    guard (0..<count).contains(where: { $0 != host && isWell($0, since: time) && isLinked(host, $0, since: time) })
    else {
      return false
    }
    return document.isQuorum { voter in
      let other = self.host(of: voter)
      return other == host && voter == self.voter(of: host)
        || isWell(other, since: time) && isLinked(host, other, since: time)
          && voters[other].disk.accepted?.document == document && voter == self.voter(of: other)
    }
  }

  private func isWell(_ host: Int, since time: Int64) -> Bool {
    hosts[host].isRunning && !hosts[host].isPaused && hosts[host].runningSince <= time
      && hosts[host].startedTrue <= time && !isRemoved(host)
  }
}
