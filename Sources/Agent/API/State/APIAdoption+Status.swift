// The part of `status` that concerns keepalived. A VIP that keepalived serves has no holder in the election, and that is no fault.

internal import APIModel
internal import Control

extension APIAdoption {
  func judge(_ critical: inout [String], _ degraded: inout [String]) {
    let isComplete = nodes.allSatisfy { $0.keepalived != .unknown }
    guard phase.isRest else {
      let words = "adoption: \(phase.words)" + (waiting.first.map { "; waiting for \($0)" } ?? "")
      // No VIP fails over until the run goes on.
      return isComplete ? degraded.append(words) : critical.append(words)
    }
    for vip in vips {
      if vip.keepalived.count > 1 {
        critical.append("keepalived holds VIP \(vip.name) on \(vip.keepalived.joined(separator: " and "))")
      } else if vip.keepalived.isEmpty, isComplete, waiting.isEmpty {
        critical.append(
          "nobody holds VIP \(vip.name): keepalived does not, and Afloat only watches (afloat adopt keepalived)")
      }
    }
  }

  func amend(_ shown: inout APIVIP) {
    guard phase == .watching, let vip = vips.first(where: { $0.name == shown.name }) else { return }
    let place = vip.keepalived.isEmpty ? "no member that reports" : vip.keepalived.joined(separator: " and ")
    shown.cause = "keepalived holds it on \(place); Afloat would choose \(vip.afloat ?? "no node")"
    shown.fence = "none"
  }

  func warnings(of node: String) -> [String] {
    let failed = failures.map { "the undoing of the adoption failed on \($0)" }
    if phase == .watching { return failed + ["\(phase.words) (afloat adopt keepalived --check)"] }
    return failed + (nodes.first { $0.name == node }?.notes ?? [])
  }
}
