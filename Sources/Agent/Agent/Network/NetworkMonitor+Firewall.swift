// Reads this host's firewall whenever it has changed, and has it evaluated for the VIPs' ports.

internal import AgentKit
internal import Control
internal import Dispatch
internal import FirewallRules
internal import Grading
internal import Kernel
internal import Primitives

extension NetworkMonitor {
  /// Listing the interfaces is slow on a host with many containers.
  private static let listingInterval: TimeSpan = .seconds(10)
  /// IPsec's policies have no version that would show a change.
  private static let fenceInterval: TimeSpan = .seconds(60)

  /// Until the task is cancelled.
  func watchFirewall() async {
    let queue: DispatchQueue = DispatchQueue(label: "firewall")
    var (schedule, firewall): (FirewallSchedule<FirewallVersion>, Firewall) = (FirewallSchedule(), Firewall([]))
    var (uplinks, listingDue): ([String], Instant) = ([], Clock.monotonic)
    var drops: [NodeName: [VIPPort]] = [:]
    var isComplete: Bool = false
    var (fenced, fenceDue): ([UnfencedTraffic.VIP], Instant) = ([], Clock.monotonic)
    repeat {
      guard bindsOfVIPs != nil, plan.cluster.isVoter else {
        checks.withState { $0.host.survey = nil }
        unfencedTraffic = nil
        continue
      }
      let now: Instant = Clock.monotonic
      let told: [NodeName: [VIPPort]] = freshReports.compactMapValues { $0.network?.droppedPorts }.filter {
        !$0.value.isEmpty
      }
      if exchange(&drops, with: told) != told { schedule.hurry(now: now) }
      if ownInterfaces.isDue(for: plan.cluster.vips, now: now) {
        ownInterfaces = await perform(on: queue) { [vips = plan.cluster.vips] in
          OwnInterfaces(readFor: vips, now: now)
        }
      }
      if now >= listingDue, !plan.cluster.vips.with(.bgp).isEmpty {
        (uplinks, listingDue) = (await perform(on: queue, Self.uplinks), now + Self.listingInterval)
      }
      let (question, asked): (FirewallSurvey.Question, FirewallSurvey.Question?) = checks.withView { checks, view in
        (checks.firewallQuestion(view, uplinks: uplinks, networks: SharedChecks.networks), checks.host.survey?.question)
      }
      // The version must be later than the question, or rules that have just cut this member off could look unchanged.
      let (version, began): (FirewallVersion, Instant) = (
        await perform(on: queue) { FirewallVersion() }, Clock.monotonic
      )
      schedule.note(isAlone: question.isolation != nil, now: began)
      let isDue: Bool = schedule.isDue(
        version, isExact: version.generation != 0 && !version.hasLegacyTables, now: began)
      let isOutdated: Bool = !isDue && schedule.isOutdated(now: began)
      checks.withState { $0.host.isSurveyOutdated = isOutdated }
      let vips: [UnfencedTraffic.VIP] = vipsHarmedByNAT
      let needsSurvey: Bool = !question.targets.isEmpty || question.isolation != nil || asked != nil
      let isFenceDue: Bool = exchange(&fenced, with: vips) != vips || !vips.isEmpty && (isDue || began >= fenceDue)
      guard isFenceDue || needsSurvey && (isDue || asked != question) else { continue }
      if isDue {
        let host: HostFirewall? = version.isEmpty ? nil : await perform(on: queue) { HostFirewall() }
        (firewall, isComplete) = (Firewall(host?.chains ?? []), host?.gaps.isEmpty ?? true)
        schedule.noteRead(version, began: began, now: Clock.monotonic)
      }
      if needsSurvey {
        let survey: FirewallSurvey = await perform(on: queue) { [firewall] in FirewallSurvey(firewall, question) }
        checks.withState { ($0.host.survey, $0.host.knowsAllRules) = (survey, isComplete) }
      }
      guard isFenceDue else { continue }
      fenceDue = began + Self.fenceInterval
      unfencedTraffic = await perform(on: queue) { [firewall] in
        UnfencedTraffic(vips, firewall: firewall, policies: UnfencedTraffic.readPolicies())
      }
    } while (try? await Task.sleep(untilPollEvery: .seconds(1))) != nil
  }

  private var vipsHarmedByNAT: [UnfencedTraffic.VIP] {
    // The clients of a listener do not use the NAT rule of its servers.
    let isFast: Bool = plan.cluster.pauseTolerance != nil && plan.balancer?.listeners.isEmpty != false
    return plan.cluster.vips.filter { $0.servers == .leaseHolder || isFast && $0.handover == .forwards }.map {
      UnfencedTraffic.VIP($0.name, on: $0.interface, $0.addresses.map(\.address), hasQuorum: $0.lease != nil)
    }
  }

  /// A VIP that BGP announces may lie on `lo` or a dummy, whose rules its clients do not meet.
  @Sendable private static func uplinks() -> [String] {
    ((try? NetlinkConnection().links()) ?? []).filter { $0.isUplink && $0.hasCarrier }.map(\.name).sorted()
  }
}
