// The changes of the section `bgp` and of each VIP's `reach` and `serve`, a line each.

internal import Control

extension Configuration {
  func bgpChanges(to next: Configuration) -> [String] {
    if let before = bgp, let after = next.bgp { return Changes.fields("bgp", before, after) }
    return bgp == next.bgp ? [] : [bgp == nil ? "bgp is new" : "bgp is removed"]
  }

  /// The key `reach` fills two properties. Of `steering`, only `serve` is a key of the VIP.
  func vipChanges(to next: Configuration) -> [String] {
    func reach(_ vip: VIPConfiguration) -> String { vip.announcement != .bgp ? vip.reach?.description ?? "arp" : "bgp" }
    var (after, lines) = (next.vips, [String]())
    for (index, new) in next.vips.enumerated() {
      guard let old = vips.first(where: { $0.name == new.name }) else { continue }
      if (old.servers == .all) != (new.servers == .all) {
        lines.append("VIP \(new.name): serve \(new.servers == .all ? "holder → all" : "all → holder")")
      }
      after[index].steering = old.steering
      guard old.bgp != new.bgp else { continue }
      if reach(old) != reach(new) { lines.append("VIP \(new.name): reach \(reach(old)) → \(reach(new))") }
      (after[index].reach, after[index].bgp) = (old.reach, old.bgp)
    }
    return Changes.named("VIP", vips.map { ($0.name, $0) }, after.map { ($0.name, $0) }) + lines
  }
}
