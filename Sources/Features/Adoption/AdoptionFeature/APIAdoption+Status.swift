// The part of `status` that concerns keepalived. A VIP that keepalived serves has no holder in the election, and that is no fault.

internal import APIModel
internal import Control

extension APIAdoption {
  var conditions: [Condition] {
    let isComplete = nodes.allSatisfy { $0.keepalived != .unknown }
    guard phase.isRest else {
      let words = "adoption: \(phase.words)" + (waiting.first.map { "; waiting for \($0)" } ?? "")
      // No VIP fails over until the run goes on.
      return [Condition(as: isComplete ? .degraded : .critical, .adoptionRunning, .cluster, words)]
    }
    return vips.compactMap { vip in
      if vip.keepalived.count > 1 {
        return Condition(
          .keepalivedSplitBrain, .vip(vip.name),
          "keepalived holds VIP \(vip.name) on \(vip.keepalived.joined(separator: " and "))", nodes: vip.keepalived)
      }
      guard vip.keepalived.isEmpty, isComplete, waiting.isEmpty else { return nil }
      return Condition(
        .keepalivedVIPUnheld, .vip(vip.name),
        "VIP \(vip.name) has no holder: keepalived does not hold it, and Afloat has not adopted it yet",
        remedy: "afloat adopt keepalived")
    }
  }

  func warnings(of node: String) -> [String] {
    let failed = failures.map { "undoing the adoption failed on \($0)" }
    if phase == .watching {
      return failed + ["\(phase.words) (to see whether Afloat can take over, run afloat adopt keepalived --check)"]
    }
    return failed + (nodes.first { $0.name == node }?.notes ?? [])
  }
}
