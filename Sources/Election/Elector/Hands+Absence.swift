// Tells the kernel gate which VIPs with a quorum have no address on this host. The gate then lets this host forward their packets
// on further interfaces. See CGate/kernel/further.bpf.h.

import Control
import Election
import Kernel
import Primitives

extension Hands {
  /// Runs after removals. `acquire` withdraws the statement before it adds an address.
  func noteAbsentAddresses() {
    guard let deadlines else { return }
    for index in vipSlots where names.vips[index]?.servers == .leaseHolder {
      guard let vip = names.vips[index], let slot = gateSlot(VIPIndex(index)) else { continue }
      func isOfVIP(_ address: InterfaceAddress) -> Bool {
        vip.addresses.contains { $0.address == address.prefix.address }
      }
      let isPresent =
        held[index] != nil || connections[index].kept != nil || owed.addresses.contains(where: isOfVIP)
        || served.present.contains(where: isOfVIP)
      deadlines.setAddressesAbsent(!isPresent, slot)
    }
  }
}
