// The members' reports about one cloud VIP, as the API's view and its conditions.

package import APIModel
package import Cloud
package import Control
package import Primitives

package struct ReachStatus {
  /// A move may take this long before the status counts it as a problem.
  private static let moveTime = TimeSpan.seconds(30)

  private let vip: VIPConfiguration
  private let reach: VIPReach
  private let holder: NodeName?
  private let reports: [NodeName: ReachReport]
  private let dead: Set<NodeName>
  private let placement: Placement?

  package init(
    _ vip: VIPConfiguration, _ reach: VIPReach, node: NodeName, holder: NodeName?, reports: [NodeName: ReachReport],
    dead: Set<NodeName>
  ) {
    (self.vip, self.reach, self.holder, self.reports, self.dead) = (vip, reach, holder, reports, dead)
    // The holder reads most often.
    placement = ([holder ?? node, node] + reports.keys.sorted()).compactMap { reports[$0]?.placement }.first
  }

  private var ofHolder: ReachReport? { holder.flatMap { reports[$0] } }
  private var isConfirmed: Bool { holder.flatMap { placement?.isOnly($0) } ?? false }

  private var summary: String {
    if let port = reach.probePort {
      return "the cloud's load balancer \(isConfirmed ? "probes" : "has not probed") port \(port) of VIP \(vip.name) "
        + "on \(holder?.text ?? "any holder")"
    }
    return placement.map { "the cloud points VIP \(vip.name) at \($0.words)" }
      ?? "no member knows where the cloud points VIP \(vip.name)"
  }

  package var shown: APIReach {
    let targets = placement.map { $0.members.map(\.text).sorted() + $0.strangers.sorted() }
    let writer = reports.filter { $1.hasLateWrite && $0 != holder && !dead.contains($0) }.keys.min()
    let caveat = writer.map { ", but an earlier call of \($0) may still move it" } ?? ""
    return APIReach(
      kind: reach.kind, targets: targets, confirmed: isConfirmed && writer == nil, summary: summary + caveat)
  }

  package var conditions: [Condition] {
    var found = holder.flatMap(mismatch).map { [$0] } ?? []
    let errors = reports.filter { !dead.contains($0.key) }.compactMapValues(\.error)
    for error in Set(errors.values).sorted() {
      let nodes = errors.filter { $0.value == error }.keys.map(\.text).sorted()
      let verb = reach.probePort == nil ? "move" : "serve"
      let message = "\(nodes.joined(separator: ", ")) cannot \(verb) VIP \(vip.name) in the cloud: \(error)"
      found.append(Condition(.cloudFailing, .vip(vip.name), message, nodes: nodes))
    }
    if let holder, ofHolder?.isContested == true {
      found.append(
        Condition(
          .cloudContested, .vip(vip.name),
          "something keeps moving VIP \(vip.name) away from \(holder) in the cloud",
          remedy: "stop the other tool that manages the address, or restore the heartbeats between the members"))
    }
    return found
  }

  private func mismatch(_ holder: NodeName) -> Condition? {
    let subject = Condition.Subject.vip(vip.name)
    if isConfirmed {
      guard let ofHolder, ofHolder.dropsTraffic else { return nil }
      return Condition(.cloudOutage, subject, "\(summary), but \(ofHolder.error ?? "drops its traffic")")
    }
    guard let placement else {
      guard let error = ofHolder?.error, !dead.isEmpty || vip.servers != .standbys else {
        return Condition(.cloudMoving, subject, summary)
      }
      return Condition(.cloudOutage, subject, "\(summary), so its clients may not be served: \(error)")
    }
    let isInTime = ofHolder.map { $0.error == nil && $0.heldFor ?? .zero < Self.moveTime } ?? false
    if let port = reach.probePort {
      if isInTime { return Condition(.cloudMoving, subject, summary + " yet") }
      return Condition(
        .cloudOutage, subject, summary, remedy: "check its health probe, and allow TCP port \(port)")
    }
    let text = "\(summary), not at the holder \(holder)"
    let others = placement.members.subtracting([holder])
    let isLost = others.contains {
      dead.contains($0) || reports[$0]?.dropsTraffic == true || vip.servers != .standbys
        || !(reports[$0]?.isHealthy ?? isInTime)
    }
    let isAstray = placement.hasGaps || !placement.strangers.isEmpty
    // A holder that replaces a failing one continues its outage.
    if isLost || isAstray && (!isInTime || reports.values.contains { $0.error != nil }) {
      let cause = ofHolder?.error.map { ": \($0)" } ?? ""
      return Condition(.cloudOutage, subject, "\(text), so its clients are not served\(cause)")
    }
    return Condition(
      as: isInTime && !isAstray ? .warning : .degraded, .cloudMoving, subject, text + (isInTime ? " yet" : ""))
  }
}

extension Placement {
  var words: String {
    let names = members.map(\.text).sorted() + strangers.sorted().prefix(3).map { "\($0) (not a member)" }
    return names.isEmpty ? "no machine" : names.joined(separator: " and ") + (hasGaps ? " in part" : "")
  }
}
