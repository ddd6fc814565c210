// Tells the kernel gate which services may be primaries on this node. The marks stay if the agent hangs or dies.

internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

struct PrimaryMarks {
  /// By service.
  private var slots: [String: Int] = [:]
  /// Every other service is marked, also before its first check.
  private var unmarked: Set<String> = []

  /// - Parameter all: the gate's slots, with those of VIPs. The probe port of a VIP stays open to members.
  mutating func assign(_ all: [String: Int], to services: [LeasedService], in deadlines: GateDeadlines?) {
    let before: [String: Int] = exchange(&slots, with: services.reduce(into: [:]) { $0[$1.name] = all[$1.slotName] })
    unmarked.formIntersection(slots.keys)
    for (service, slot) in before where slots[service] != slot {
      deadlines?.setPrimary(false, slot)
      deadlines?.holdLease(slot, until: Instant(nanoseconds: 0))
    }
    for (service, slot) in slots { deadlines?.setPrimary(!unmarked.contains(service), slot) }
  }

  mutating func set(_ mayBePrimary: Bool, of service: String, in deadlines: GateDeadlines?) {
    guard let slot: Int = slots[service] else { return }
    if mayBePrimary { unmarked.remove(service) } else { unmarked.insert(service) }
    deadlines?.setPrimary(mayBePrimary, slot)
  }
}

extension GateWarden {
  /// Takes effect with the next packet, and does not block.
  func setPrimary(_ mayBePrimary: Bool, of service: String) {
    primaries.withLock { $0.set(mayBePrimary, of: service, in: deadlines) }
  }
}
