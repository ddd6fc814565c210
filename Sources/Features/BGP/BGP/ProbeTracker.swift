// Judges a standby's probes of the VIPs through the routers. BGP itself never says that a router has rejected a route.

package import Primitives

package struct ProbeTracker: Sendable {
  package static let lossLimit = 3

  private var holders: [IPAddress: NodeName] = [:]
  private var losses: [IPAddress: Int] = [:]
  /// A firewall may always hide a VIP from the members, so only the loss of these addresses counts.
  private var proven: Set<IPAddress> = []
  /// Another standby reached these while this one did not, so its success proves nothing here.
  private var hidden: Set<IPAddress> = []

  package init() {}

  /// `next` has the addresses to probe, each with the member that announces it.
  package mutating func follow(_ next: [IPAddress: NodeName], reachedByOthers: [IPAddress]) {
    losses = losses.filter { next[$0.key] == holders[$0.key] }
    holders = next
    proven.formUnion(reachedByOthers)
    // The other standby's last success may be a round old.
    hidden.formUnion(reachedByOthers.filter { losses[$0, default: 0] >= Self.lossLimit })
  }

  package mutating func note(_ address: IPAddress, at holder: NodeName, isReached: Bool) {
    guard holders[address] == holder else { return }
    losses[address] = isReached ? 0 : losses[address, default: 0] + 1
    guard isReached else { return }
    proven.insert(address)
    hidden.remove(address)
  }

  package func add(to report: inout MemberReport) {
    report.reached = losses.filter { $0.value == 0 }.keys.sorted()
    report.unreached = losses.filter {
      $0.value >= Self.lossLimit && proven.contains($0.key) && !hidden.contains($0.key)
    }.keys.sorted()
    report.neverReached = losses.filter { $0.value >= Self.lossLimit && !proven.contains($0.key) }.keys.sorted()
  }
}
