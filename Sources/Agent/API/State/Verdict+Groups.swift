// A group of VIPs that has several holders. The election rejoins it, unless a member's file lacks the group.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

extension Verdict {
  /// The VIPs of one handover arrive within this time.
  private static let handoverTime: TimeSpan = .seconds(2)

  mutating func judgeGroups(_ elector: ElectorStatus) {
    let all: [VIPConfiguration] = sources.configuration.vips
    for group in Set(all.compactMap(\.group)).sorted() {
      let names: [String] = all.filter { $0.group == group }.map(\.name)
      let held: [VIPStatus] = elector.vips.filter { names.contains($0.name) && $0.holder != nil }
      let holders: Set<String> = Set(held.compactMap { $0.holder?.text })
      guard holders.count > 1, held.compactMap(\.changedAt).allSatisfy({ Clock.monotonic - $0 >= Self.handoverTime })
      else { continue }
      let places: [String] = held.compactMap { vip in vip.holder.map { "\(vip.name) is on \($0)" } }
      add(
        .vipGroupApart, .vip(names[0]), "the VIPs of group \(group) are apart: \(places.joined(separator: ", "))",
        remedy: "give all members the same file; until then, use afloat move", nodes: holders.sorted())
    }
  }
}
