// The members tell each other their addresses beside the VIPs, where the first heartbeat address does not lie.
// Probes of listeners go there, and so do the segments of connections that a previous holder keeps.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

struct OtherAddresses: Sendable {
  /// A report leaves further addresses out.
  private static let maximumCount = 16
  private static let interval = TimeSpan.seconds(3)

  /// A member that falls silent keeps its entry.
  private(set) var byMember: [NodeName: [IPAddress]] = [:]
  private var readAt: Instant?

  /// Returns whether anything has changed.
  mutating func note(_ sights: [NodeName: NetworkSights], _ cluster: ElectorConfiguration, now: Instant) -> Bool {
    let before = byMember
    for (member, seen) in sights where member != cluster.node {
      byMember[member] = seen.otherAddresses.map { Array($0.prefix(Self.maximumCount)) }
    }
    if readAt.map({ now >= $0 + Self.interval }) ?? true {
      readAt = now
      byMember[cluster.node] = Self.own(cluster)
    }
    byMember = byMember.filter { name, _ in cluster.members.contains { $0.name == name } }
    return byMember != before
  }

  private static func own(_ cluster: ElectorConfiguration) -> [IPAddress]? {
    let interfaces = Set(cluster.vips.map(\.interface)).subtracting(cluster.interfaces.prefix(1))
    guard !interfaces.isEmpty else { return nil }
    let vips = Set(cluster.vips.flatMap { $0.addresses.map(\.address) })
    let all = NetlinkConnection.ownNetworks().filter { interfaces.contains($0.key) }.values.joined().map(\.address)
    let usable = all.filter { !$0.isLinkLocal && !vips.contains($0) }.sorted()
    return Array((usable.filter { $0.family == .v4 } + usable.filter { $0.family == .v6 }).prefix(maximumCount))
  }
}
