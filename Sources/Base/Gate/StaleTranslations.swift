// Keeps the NAT of quorum VIPs in step with their addresses. The kernel decides about a flow once, and keeps that decision for as
// long as the flow has packets. So a flow would reach a container here beside the new holder's, or miss it after the VIP's return.

internal import CGate
internal import Glibc
package import Kernel
package import Primitives

package struct StaleTranslations: Sendable {
  /// Without another holder the VIP may return, and its connections with it. A node that is cut off waits this long.
  private static let gracePeriod: TimeSpan = .seconds(10)

  package struct VIP: Sendable {
    let addresses: [IPAddress]
    let slot: Int?
    let hasLeft: Bool

    /// `hasLeft`: another node holds it, or this agent stops.
    package init(addresses: [IPAddress], slot: Int?, hasLeft: Bool) {
      (self.addresses, self.slot, self.hasLeft) = (addresses, slot, hasLeft)
    }
  }

  /// These addresses are here, and their untranslated entries are deleted.
  private var settled: Set<IPAddress> = []
  /// When each address was last on this host, until its entries are deleted.
  private var lastSeen: [IPAddress: Instant] = [:]
  /// These addresses are absent, and their entries are deleted. A new agent knows of none, so it covers a killed one.
  private var swept: Set<IPAddress> = []
  package private(set) var problem: String?

  package init() {}

  /// `vips` are all quorum VIPs. After a failure, the next poll tries again.
  package mutating func poll(_ vips: [VIP], _ deadlines: GateDeadlines?) {
    problem = nil
    guard let own: [InterfaceAddress] = vips.isEmpty ? [] : try? NetlinkConnection().addresses() else { return }
    let (all, now) = (Set(vips.flatMap(\.addresses)), Clock.monotonic)
    let present: Set<IPAddress> = all.intersection(own.map(\.prefix.address))
    swept.formIntersection(all.subtracting(present))
    lastSeen = lastSeen.filter { all.contains($0.key) }
    for address in present { lastSeen[address] = now }

    let due: [IPAddress] = vips.flatMap { vip in
      vip.addresses.filter { vip.hasLeft || lastSeen[$0].map { now >= $0 + Self.gracePeriod } ?? true }
    }
    endTranslations(of: Set(due).subtracting(present).subtracting(swept))
    for vip in vips {
      if let slot = vip.slot { deadlines?.setTranslated(vip.addresses.contains { lastSeen[$0] != nil }, slot) }
    }
    let held: Set<IPAddress> = present.intersection(vips.filter { !$0.hasLeft }.flatMap(\.addresses))
    settled.formIntersection(present)
    if Self.forgetFlows(to: held.subtracting(settled), translated: false) == 0 { settled.formUnion(held) }
  }

  private mutating func endTranslations(of addresses: Set<IPAddress>) {
    guard let first: IPAddress = addresses.min() else { return }
    switch Self.forgetFlows(to: addresses, translated: true) {
    case 0: swept.formUnion(addresses)
    case -EAGAIN: return
    default:
      problem =
        "cannot delete the NAT entries of \(first), so its old flows may still reach this node: load nf_conntrack_netlink"
    }
    // A lasting failure must not cut this host's guests off from the new holder.
    for address in addresses { lastSeen[address] = nil }
  }

  private static func forgetFlows(to addresses: Set<IPAddress>, translated: Bool) -> Int32 {
    guard !addresses.isEmpty, tracksConnections else { return 0 }
    return afloat_gate_forget_flows(addresses.flatMap(\.mappedBytes), addresses.count, translated ? 1 : 0)
  }

  /// A request would load a kernel module on a host that tracks nothing.
  private static var tracksConnections: Bool {
    let count: [UInt8]? = try? Files.read("/proc/sys/net/netfilter/nf_conntrack_count", limit: 32)
    return count?.first.map { $0 != UInt8(ascii: "0") } ?? false
  }
}
