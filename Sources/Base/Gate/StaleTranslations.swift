// Ends the NAT of quorum VIPs that have left this host. The kernel translates a known flow for as long as it has packets, so
// the flow would keep reaching a container here, beside the new holder's.

internal import CGate
internal import Glibc
internal import Kernel
package import Primitives

package struct StaleTranslations: Sendable {
  /// These addresses are absent, and their entries are deleted. A new agent knows of none, so it covers a killed one.
  private var swept: Set<IPAddress> = []
  package private(set) var problem: String?

  package init() {}

  /// `addresses` are those of all quorum VIPs. After a failure, the next poll tries again.
  package mutating func poll(_ addresses: Set<IPAddress>) {
    problem = nil
    guard let present: [InterfaceAddress] = addresses.isEmpty ? [] : try? NetlinkConnection().addresses() else {
      return
    }
    let absent: Set<IPAddress> = addresses.subtracting(present.map(\.prefix.address))
    swept.formIntersection(absent)
    let due: Set<IPAddress> = absent.subtracting(swept)
    guard let first: IPAddress = due.min() else { return }
    switch Self.tracksConnections ? afloat_gate_end_translations(due.flatMap(\.mappedBytes), due.count) : 0 {
    case 0: swept = absent
    case -EAGAIN: break
    default:
      problem =
        "cannot delete the NAT entries of \(first), so its old flows may still reach this node: load nf_conntrack_netlink"
    }
  }

  /// A request would load a kernel module on a host that tracks nothing.
  private static var tracksConnections: Bool {
    let count: [UInt8]? = try? Files.read("/proc/sys/net/netfilter/nf_conntrack_count", limit: 32)
    return count?.first.map { $0 != UInt8(ascii: "0") } ?? false
  }
}
