// Numbers into words: the node's status and events as the agent and its users see them.

import ClusterNode
import Control
import Election
import Kernel
import Membership
import Primitives
import Reporting
import Wire

extension Hands {
  /// Sends the picture that the heartbeat thread has offered.
  func reportStatus() {
    let picture = shared.status
    let takenAt = picture.snapshot.takenAt
    let unixAtTaking = Clock.unixNanoseconds - (Clock.monotonic - takenAt).nanoseconds
    reportLinksIfDue(picture.snapshot)
    var pathNews = PathNews()
    let vipNames: [String?] = names.vips[vipSlots].map { $0?.name }
    var status: ElectorStatus = picture.snapshot.status(members: names.members, vips: vipNames) { slot, row in
      let view = picture.snapshot.vips[slot]
      let claimant = claimant(of: slot, picture.snapshot)
      // What this node has not heard itself began it does not know when.
      if view.toldBy == nil, let since = view.since {
        row.sinceUnixNanoseconds = unixAtTaking - (takenAt - since).nanoseconds
      }
      row.cause = causeOfHolder(view, vip: slot)
      row.ineligible = view.ineligible.map { words($0, vip: slot) }
      row.claimedBy = claimant?.address
      if let member = claimant?.member { row.rivals = names.members.members(in: view.rivals | 1 << UInt64(member)) }
      row.failovers = failovers[row.name] ?? 0
      if let holder = view.holder {
        noteSuccessor(holder, of: VIPIndex(slot), relays: view.holderRelays)
        noteHolder(holder, of: VIPIndex(slot))
      }
    } amendingMember: { slot, row in
      let view = picture.snapshot.members[slot]
      row.softwareVersion = view.isSelf ? Software.version : reporter.softwareVersions[slot]
      row.paths = paths(of: slot, picture.snapshot, &pathNews)
      if view.isSelf, view.state == .alive { hasStarted = true }
      row.isRejoining = view.state == .starting && (view.isSelf ? hasStarted : view.hasStarted)
    }
    tell(pathNews, at: takenAt)
    for reason in DropReason.allCases where reason != .ownName && picture.dropped[reason.rawValue] > 0 {
      status.dropped[reason.words] = picture.dropped[reason.rawValue]
    }
    status.warnings = reporter.allWarnings(picture.shell) + detectionWarning(picture.snapshot)
    status.hostFaults = hostFaults
    status.steering = steeringStatus
    status.resetCount = resetCount
    if statusFilter.passes(status, now: takenAt) { reporter.report(.status(status)) }
  }

  /// Why peers wait longer for this node than the configuration says.
  private func detectionWarning(_ snapshot: StatusSnapshot) -> [String] {
    guard snapshot.detectionTime.milliseconds > snapshot.configuredDetectionTime.milliseconds else { return [] }
    func milliseconds(_ span: TimeSpan) -> String { "\(span.nanoseconds / 1_000_000) ms" }
    return [
      "failure detection time raised to \(milliseconds(snapshot.detectionTime)) from "
        + "\(milliseconds(snapshot.configuredDetectionTime)): host load or a VM pause stalled the elector for "
        + "up to \(milliseconds(snapshot.lateness)) recently"
    ]
  }

  private func causeOfHolder(_ view: VIPView, vip slot: Int) -> String {
    guard let holder = view.holder, let witness = view.toldBy else { return words(view.cause, vip: slot) }
    return
      "\(names.member(holder)) holds the VIP, according to \(names.member(witness)) (the holder is unreachable from this node)"
  }

  private func words(_ cause: TransitionCause, vip slot: Int) -> String {
    switch cause {
    case .addressFailed: addressFaults[slot] ?? cause.words(names.member)
    case .becameIneligible(let member) where names.members[member.value] == plan.configuration.node:
      missing(slot).map { "this node is no longer eligible: \($0)" } ?? cause.words(names.member)
    default: cause.words(names.member)
    }
  }

  /// What the agent says that a VIP misses here.
  private func missing(_ slot: Int) -> String? {
    guard let standing = names.vips[slot].flatMap({ standings[$0.name] }).map(watched), !standing.eligible
    else { return names.vips[slot].flatMap { checks[$0.name]?.cause }.flatMap { $0.isEmpty ? nil : $0 } }
    return standing.cause
  }

  private func words(_ ineligibility: Ineligibility, vip slot: Int) -> String {
    switch ineligibility {
    case .addressFailed: addressFaults[slot] ?? ineligibility.words
    case .requirementsUnmet, .beaten: missing(slot) ?? ineligibility.words
    case .noCarrier:
      names.vips[slot].flatMap { interfaces[$0.interface] == nil ? "there is no interface \($0.interface)" : nil }
        ?? ineligibility.words
    default: ineligibility.words
    }
  }

  func report(_ event: NodeEvent, at: Instant) {
    switch event.kind {
    case .vipGained(let vip):
      // Told once it is announced, with the time that took.
      finishGain(vip, announcedAt: nil)
      gains[vip.value] = (event, at)
      if event.cause.isFailover { failovers[names.vip(vip), default: 0] += 1 }
    case .vipLost(let vip):
      finishGain(vip, announcedAt: nil)
      vipEvent(.vipLost, vip, event, at: at)
    case .vipAddressFailed(let vip):
      finishGain(vip, announcedAt: nil)
      vipEvent(.vipAddressFailed, vip, event, at: at)
    case .handoverDone(let vip, let member):
      tell(
        .handoverDone, subject: names.vip(vip), cause: "\(names.member(member)) holds it", at: at,
        steps: ["swap": event.elapsed.nanoseconds])
    case .vipHeldBy: break  // seen in every status
    case .memberAlive(let member): tell(.memberAlive, subject: names.member(member), cause: "heard", at: at, steps: [:])
    case .memberDead(let member):
      tell(
        .memberDead, subject: names.member(member),
        cause: event.cause == .none ? "became unreachable" : event.cause.words(names.member), at: at,
        steps: event.elapsed > .zero ? ["detect": event.elapsed.nanoseconds] : [:])
    case .woke: woke(by: event.elapsed, at: at)
    }
  }

  /// On a busy host late wake-ups come in swarms: at most one event a second, with how many it stands for.
  private func woke(by lateness: TimeSpan, at: Instant) {
    stalls.count += 1
    stalls.worst = max(stalls.worst, lateness)
    guard at - stalls.toldAt >= .seconds(1) else { return }
    let milliseconds = Double(stalls.worst.nanoseconds / 10_000) / 100
    let cause =
      stalls.count == 1
      ? "this node stalled for \(milliseconds) ms"
      : "this node stalled \(stalls.count) times, for up to \(milliseconds) ms"
    tell(
      .warning, subject: plan.configuration.node.text, cause: cause, at: at, steps: ["stall": stalls.worst.nanoseconds])
    stalls = (0, .zero, at)
  }

  /// Reports a gain that is waiting for its announcement, with its steps: `detect` is the holder's silence up to the
  /// decision, `decide` the time from the wake-up that decided until the hands began, `activate` from there until the
  /// first announcement had left.
  func finishGain(_ vip: VIPIndex, announcedAt: Instant?) {
    guard let gain = gains[vip.value] else { return }
    gains[vip.value] = nil
    var steps: [String: Int64] = [:]
    if gain.event.elapsed > .zero { steps["detect"] = gain.event.elapsed.nanoseconds }
    if let announcedAt, let began = acquiringSince[vip.value] {
      steps["decide"] = max(0, (began - gain.at).nanoseconds)
      steps["activate"] = (announcedAt - began).nanoseconds
    }
    tell(
      .vipGained, subject: names.vip(vip), cause: words(gain.event.cause, vip: vip.value), at: gain.at, steps: steps,
      revertsWithin: gain.event.revertsWithin)
  }

  private func vipEvent(_ kind: ElectorEvent.Kind, _ vip: VIPIndex, _ event: NodeEvent, at: Instant) {
    var cause = words(event.cause, vip: vip.value)
    if kind == .vipAddressFailed { cause = addressFaults[vip.value] ?? cause }
    tell(kind, subject: names.vip(vip), cause: cause, at: at, revertsWithin: event.revertsWithin)
  }

  func tell(
    _ kind: ElectorEvent.Kind, subject: String, cause: String, at: Instant, steps: [String: Int64] = [:],
    revertsWithin: TimeSpan? = nil
  ) {
    let unix = Clock.unixNanoseconds - (Clock.monotonic - at).nanoseconds
    var event: ElectorEvent = .init(kind: kind, subject: subject, cause: cause, unixNanoseconds: unix, steps: steps)
    event.revertsWithin = revertsWithin
    reporter.report(.event(event))
  }
}

extension TransitionCause {
  fileprivate var isFailover: Bool {
    switch self {
    case .holderDead, .holderDeaf, .holderResigned, .holderReleased, .becameIneligible: true
    default: false
    }
  }
}
