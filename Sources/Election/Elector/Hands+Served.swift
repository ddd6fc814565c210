// The addresses that every voter has: those of steered VIPs, and of cloud VIPs without quorum, which the cloud moves slowly.

import Control
import Kernel
import Primitives

struct ServedAddresses {
  /// A renewal also restores an address that another program has removed.
  static let interval = TimeSpan.seconds(1)

  var present: [InterfaceAddress] = []
  /// Those of steered VIPs.
  var steered: Set<IPAddress> = []
  /// By VIP: the reason why an address is missing.
  var errors: [String: String] = [:]
  /// Nil without such VIPs.
  var renewAt: Instant?

  func contains(_ address: InterfaceAddress) -> Bool { present.contains { Hands.same($0, address) } }
}

extension Hands {
  /// A node that fails a strict requirement must not serve, whatever the cloud does.
  func renewServedAddresses() {
    let vips = plan.servedVIPs
    let allowed = vips.filter { vip in !(standings[vip.name]?.strict ?? vip.requires.contains(where: \.strict)) }
    // An address that was kept after a handover lacks the kernel's own route.
    for index in allowed.compactMap({ names.vipIndex($0.name) }) { endKeeping(index) }
    let before = served.errors
    serve(allowed)
    tellStandings(of: Array(Set(before.keys).symmetricDifference(served.errors.keys)))
    served.renewAt = vips.isEmpty ? nil : Clock.monotonic + ServedAddresses.interval
  }

  /// The other voters keep their pins to this node's direct servers, so those connections go on after a restart.
  func stopServing() {
    let direct = plan.servedVIPs.filter { $0.steering?.hasDirectListeners == true }
    served.steered.subtract(direct.flatMap(\.addresses).map(\.address))
    serve([])
  }

  func serve(_ vips: [VIPConfiguration]) {
    let wanted = vips.flatMap { vip in interfaces.addresses(of: vip, beside: otherAddresses).map { (vip.name, $0) } }
    served.errors = [:]
    let steered = exchange(
      &served.steered, with: Set(vips.filter(\.servers.areSteered).flatMap(\.addresses).map(\.address)))
    for address in exchange(&served.present, with: wanted.map(\.1)) where !served.contains(address) {
      let isHeld = held.contains { $0?.contains { Self.same($0, address) } ?? false }
      // Offers would go on finding connections that cannot receive anything. After `serve: all` ends, the holder keeps its own.
      let ends = !isHeld || plan.servedVIPs.contains { $0.assignedAddresses.contains(address.prefix) }
      if ends, steered.subtracting(served.steered).contains(address.prefix.address) {
        _ = try? ConnectionReset.reset([ConnectionReset.End(address.prefix.address)])
      }
      if !isHeld { removeOrOwe(address) }
    }
    for (vip, address) in wanted {
      owed.forgive(address)
      do throws(SystemError) { try add(address) } catch {
        served.errors[vip] = "\(error)"
        reporter.warn("\(error)")
      }
    }
  }
}
