// Tells cheaply whether the host's firewall rules may have changed. Needs CAP_NET_ADMIN.

internal import CLinux

package struct FirewallVersion: Equatable, Sendable {
  /// Zero if it cannot be read.
  package let generation: UInt32 = afloat_nftables_generation()
  /// The tables of iptables-legacy have no such number.
  package let hasLegacyTables: Bool = ["ip", "ip6"].contains {
    (try? Files.readIfThere("/proc/net/\($0)_tables_names"))?.isEmpty == false
  }

  package init() {}

  /// No program has added a rule since the boot.
  package var isEmpty: Bool { generation == 1 && !hasLegacyTables }
}
