// Decides when this member probes the ports of the others, and which results count.

internal import Control
internal import Findings
package import Primitives

package struct ProbeRound: Equatable, Sendable {
  package struct Member: Equatable, Sendable {
    package let name: NodeName
    package let address: IPAddress
  }

  package let members: [Member]
  package let binds: [Endpoint]
  package let served: [Endpoint]
  /// By holder.
  package let held: [NodeName: [IPAddress]]
  package let skipped: [NodeName: Set<UInt16>]
  /// A change of these makes the last results doubtful.
  let admitted: [NodeName: [VIPPort]]
  let suspected: Set<ListenerProbe>

  package var isEmpty: Bool { members.isEmpty || binds.isEmpty && served.isEmpty }
}

struct ProbeSchedule: Sendable {
  /// A new failure is probed again so many times, at the short interval.
  private static let confirmationCount: Int = 2

  private var last: ProbeRound?
  private var dueAt: Instant = Instant(nanoseconds: .min)
  private var confirmations: Int = 0
  private var vipsAtStart: [VIPStatus] = []

  /// True if the round is due.
  mutating func begin(_ round: ProbeRound, _ view: CheckView) -> Bool {
    guard exchange(&last, with: round) != round || confirmations > 0 || view.now >= dueAt else { return false }
    dueAt = view.now + ListenerProbe.usualInterval - ListenerProbe.interval / 2
    vipsAtStart = view.elector?.vips ?? []
    return true
  }

  /// A probe of a VIP that has moved may have reached another member, or this node itself behind its firewall.
  mutating func end(_ probes: [ListenerProbe], after before: [ListenerProbe], _ view: CheckView, _ plan: CheckPlan)
    -> [ListenerProbe]
  {
    let failed: [ListenerProbe] = probes.filter { !$0.isOpen }
    confirmations =
      failed.isEmpty ? 0 : failed.allSatisfy(before.contains) ? max(0, confirmations - 1) : Self.confirmationCount
    let moved: [IPAddress] = plan.cluster.vips.filter { vip in
      vipsAtStart.first { $0.name == vip.name }?.changedAt
        != view.elector?.vips.first { $0.name == vip.name }?.changedAt
    }.flatMap { $0.addresses.map(\.address) }
    return probes.filter { $0.vip.map(moved.contains) != true }
  }
}
