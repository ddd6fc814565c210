// Compares the ports that the members' own firewalls drop.

internal import Control
package import Findings
package import Primitives

package struct DroppedPorts: Sendable {
  private struct Drop: Hashable {
    let member: NodeName
    let port: VIPPort
  }

  /// A change of the firewalls reaches the members' reports within this time of each other.
  package static let dropDelay: TimeSpan = .seconds(3)
  /// The use of a UDP port outlasts the member that has seen it by this time.
  private static let useLifetime: TimeSpan = .seconds(3_600)

  private var usedAt: [VIPPort: Instant] = [:]
  private var droppedSince: [Drop: Instant] = [:]
  /// By member: the drops that have lasted.
  package private(set) var drops: [NodeName: Set<VIPPort>] = [:]

  /// By member: the lasting drops of ports that no client uses.
  private(set) var unusedDrops: [NodeName: Set<VIPPort>] = [:]
  private(set) var unused: Set<VIPPort> = []
  /// This member's rules have admitted these, or dropped them as a fault, since it last heard another member.
  private var wereOpen: Set<VIPPort> = []
  /// Of those: the ports that it drops while it hears nobody, and since when.
  private(set) var loneDrops: [VIPPort: Instant] = [:]

  /// Some member's rules admit clients to these.
  private(set) var admitted: Set<VIPPort> = []

  package init() {}

  /// A port that no member admits is closed on purpose. `alike` are the members whose ports are the same.
  package mutating func note(
    _ sights: [NodeName: NetworkSights], alike: Set<NodeName>, unused: Set<VIPPort> = [], now: Instant
  ) {
    let known: [NodeName: [VIPPort]] = sights.compactMapValues(\.droppedPorts).filter { alike.contains($0.key) }
    admitted = Set(sights.filter { alike.contains($0.key) }.flatMap { $0.value.admittedPorts ?? [] })
    let before: [Drop: Instant] = exchange(&droppedSince, with: [:])
    let idle: Set<VIPPort> = idle(among: sights.filter { alike.contains($0.key) }.map(\.value), now: now)
    (drops, unusedDrops, self.unused) = ([:], [:], unused.union(idle))
    for (member, ports) in known {
      for drop in ports.map({ Drop(member: member, port: $0) })
      where admitted.contains(drop.port) || known.count == 1 && before[drop] != nil {
        droppedSince[drop] = before[drop] ?? now
        guard now - (before[drop] ?? now) >= Self.dropDelay else { continue }
        if self.unused.contains(drop.port) {
          unusedDrops[member, default: []].insert(drop.port)
        } else {
          drops[member, default: []].insert(drop.port)
        }
      }
    }
  }

  /// A member that hears nobody compares its rules with its own earlier ones, at once. Those rules may be the cause of its
  /// deafness, and its grade then tells the others not to leave the VIP to it. It cannot learn which UDP ports are in use.
  package mutating func noteOwn(_ own: NetworkSights?, of node: NodeName, isAlone: Bool, now: Instant) {
    wereOpen = (isAlone ? wereOpen : []).union(own?.admittedPorts ?? []).union(drops[node] ?? [])
    let before: [VIPPort: Instant] = exchange(&loneDrops, with: [:])
    for port in isAlone ? own?.droppedPorts ?? [] : []
    where wereOpen.contains(port) && (port.port.isUDP || !unused.contains(port)) {
      loneDrops[port] = before[port] ?? now
      // A firewall's reload must not show in the status.
      if now - (before[port] ?? now) >= Self.dropDelay { drops[node, default: []].insert(port) }
    }
  }

  /// The UDP ports at which no member has received datagrams.
  private mutating func idle(among all: [NetworkSights], now: Instant) -> Set<VIPPort> {
    for seen in all {
      for port in (seen.admittedPorts ?? []) + (seen.droppedPorts ?? [])
      where port.port.isUDP && seen.idlePorts?.contains(port) != true {
        usedAt[port] = now
      }
    }
    usedAt = usedAt.filter { now - $0.value < Self.useLifetime }
    return Set(all.flatMap { $0.idlePorts ?? [] }).subtracting(usedAt.keys)
  }

  /// By member, also if they have not lasted yet.
  var suspectedDrops: [NodeName: [VIPPort]] {
    Dictionary(grouping: droppedSince.keys.filter { !unused.contains($0.port) }, by: \.member).mapValues {
      $0.map(\.port)
    }
  }
}
