// The members' agreement about an adoption. It has no leader: each member reports its order, and the latest one counts.
// A member takes the next step once all have finished the present one, so a run goes on after any interruption.

package import APIModel
internal import Control
package import Primitives

package struct AdoptionOrder: Codable, Equatable, Sendable {
  private static let ring = UInt32(AdoptionPhase.allCases.count)

  /// It only grows, round the ring of phases.
  private var step: UInt32 = 0
  /// The member that began the run. Its name decides between two runs that began at once.
  private var origin = ""
  /// By VIP: the node on which it passes between keepalived and Afloat.
  package private(set) var homes: [String: NodeName] = [:]
  /// The cause for which an undoing has turned back.
  package private(set) var failure: String?

  package init() {}

  package var phase: AdoptionPhase { AdoptionPhase.allCases[Int(step % Self.ring)] }

  package func vips(at node: NodeName) -> Set<String> { Set(homes.filter { $0.value == node }.keys) }

  package func begun(by node: NodeName, homes: [String: NodeName]) -> Self {
    precondition(phase.isRest, "a run is under way")
    var next = Self()
    (next.step, next.origin, next.homes) = (step &+ 1, node.text, homes)
    return next
  }

  /// A failed undoing becomes the next adoption, which outranks all its own later steps.
  package func turnedBack(by node: NodeName, because cause: String) -> Self {
    var next = self
    (next.step, next.origin, next.failure) = (step - step % Self.ring &+ Self.ring &+ 1, node.text, "\(node): \(cause)")
    // No keepalived has been started yet, and the VIPs may be anywhere.
    while phase == .returning, next.phase != .adopted { next.step &+= 1 }
    return next
  }

  /// The order to go by now. `reports` has an entry for each member that is waited for, this one included; nil if it is silent.
  package func following(_ reports: [AdoptionReport?]) -> Self {
    let latest = reports.compactMap { $0?.order }.reduce(self) { ($1.step, $1.origin) > ($0.step, $0.origin) ? $1 : $0 }
    guard !phase.isRest, reports.allSatisfy({ $0?.order == self && $0?.waiting == nil }) else { return latest }
    var next = self
    next.step &+= 1
    return next
  }
}

/// One member's word to the others: at each change, and every second.
package struct AdoptionReport: Codable, Equatable, Sendable {
  package var order: AdoptionOrder
  /// The unfinished work of the order's phase; nil when it is done.
  package var waiting: String?
  package var keepalivedRuns = false
  /// The agent has stopped keepalived here, and knows how to start it.
  package var canStartKeepalived = false
  /// VIPs with an address that Afloat has not put there.
  package var foreignVIPs: Set<String> = []
  /// By VIP: the reason for which this node should not hold it.
  package var unfit: [String: String] = [:]
  /// The member is a voter without a drain, and its elector runs.
  package var mayHold = true
  package var hasGate = true
  /// A hash of the VIPs' names and addresses.
  package var vipsDigest: UInt64 = 0
  /// Things that would be lost with keepalived.
  package var losses: [String] = []
  /// The reason for which the listeners are not open.
  package var listenersWait: String?
  /// keepalived has not come back on this backup.
  package var failure: String?

  package init(order: AdoptionOrder, waiting: String? = nil) {
    self.order = order
    self.waiting = waiting
  }
}
