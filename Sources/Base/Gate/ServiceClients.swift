// Ends the connections of a service's clients. Behind a shut gate they would wait for a response until their own keepalive ends.

package import Kernel
package import Primitives

package struct ServiceClients: Sendable {
  var ports: [UInt16]
  /// The addresses of its VIP.
  var addresses: [IPAddress]
  /// Their connections to this node's own address replicate, and stay.
  var members: Set<IPAddress>
  var slot: Int?
  /// Only a VIP behind the gate may be borrowed.
  var vipSlot: Int?

  /// The elector needs a moment to shut the gate and to remove the VIP.
  private static let shutTimeout = TimeSpan.seconds(2)
  /// If the agent freezes, the kernel removes a borrowed address well within this time.
  private static let longestLoan = TimeSpan.seconds(5)
  private static let loopback: UInt32 = 1

  package init(ports: [UInt16], addresses: [IPAddress], members: Set<IPAddress>, slot: Int?, vipSlot: Int?) {
    (self.ports, self.addresses, self.members) = (ports, addresses, members)
    (self.slot, self.vipSlot) = (slot, vipSlot)
  }

  /// Opens the ports without the lease, for the readers of a replica. The VIP stays shut.
  package func admit(behind deadlines: GateDeadlines, for time: TimeSpan) {
    if let slot { deadlines.serve(slot, until: Clock.boot + time) }
  }

  /// On a node that no longer serves. Does nothing while the gate is open.
  package func reset(behind deadlines: GateDeadlines) throws(SystemError) {
    guard let slot, !ports.isEmpty else { return }
    let limit = Clock.monotonic + Self.shutTimeout
    while Clock.boot < deadlines.deadline(of: slot) {
      guard Clock.monotonic < limit else { return }
      Threads.sleep(.milliseconds(1))
    }
    try resetAtVIP(behind: deadlines)
    let own = Set(NetlinkConnection.ownAddresses()).subtracting(addresses).filter { !$0.isLoopback }
    _ = try ConnectionReset.reset(ends(at: own.sorted()), sparing: members.union(own).sorted())
  }

  /// The VIP has left, so every socket with it as its own address is dead: the server's, and those of clients on this host.
  private func resetAtVIP(behind deadlines: GateDeadlines) throws(SystemError) {
    guard let vipSlot, try ConnectionTable.open(addresses: Set(addresses)).count > 0 else { return }
    let ends = addresses.map { ConnectionReset.End($0) }
    // The kernel sends nothing from an IPv4 address that it does not have. The shut gate keeps the borrowed one silent.
    let netlink = try NetlinkConnection()
    let borrowed = addresses.filter { $0.family == .v4 }.compactMap { AddressPrefix(address: $0, length: 32) }
      .map { InterfaceAddress(interface: Self.loopback, prefix: $0, isOurs: false, noPrefixRoute: true) }
    do {
      deadlines.borrowAddresses(vipSlot, until: Clock.boot + Self.longestLoan)
      defer {
        let remaining: Int = borrowed.count { (try? netlink.remove($0)) == nil }
        if remaining == 0 { deadlines.borrowAddresses(vipSlot, until: Instant(nanoseconds: 0)) }
      }
      for address in borrowed { try netlink.add(address, lifetime: .seconds(1)) }
      _ = try ConnectionReset.reset(ends)
    }
    // A client of this host that reconnected at once has taken the borrowed address as its source.
    _ = try ConnectionReset.reset(ends)
  }

  /// On every member when the leader has changed: its programs and its balancer would wait for a leader that lost power.
  package func resetOutgoing() throws(SystemError) {
    _ = try ConnectionReset.reset(ends(at: addresses, isRemote: true))
  }

  private func ends(at addresses: [IPAddress], isRemote: Bool = false) -> [ConnectionReset.End] {
    addresses.flatMap { address in ports.map { ConnectionReset.End(address, port: $0, isRemote: isRemote) } }
  }
}
