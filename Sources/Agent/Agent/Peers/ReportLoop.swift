// The steps of a member: all parts act and fill in the report, which then goes to the other members.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import Drains
internal import Kernel
internal import Primitives

actor ReportLoop: AgentPart, ClusterReading {
  /// Between two reports, however much changes.
  private static let shortestInterval = TimeSpan.milliseconds(100)
  private static let longestInterval = TimeSpan.seconds(1)

  nonisolated let cluster: Cluster
  private let parts: [any AgentPart]
  private let tracker: DrainTracker
  private var keyIDs: [UInt32]
  private var reported: NodeReport?
  private var clockGrader: ClockGrader
  private var clockStore: ClockStore
  private var pace: StepPace = StepPace(now: Clock.monotonic)
  private let timer: any DispatchSourceTimer = DispatchSource.makeTimerSource()

  init(_ cluster: Cluster, parts: [any AgentPart], tracker: DrainTracker, directory: String) {
    self.cluster = cluster
    self.parts = parts
    self.tracker = tracker
    clockStore = ClockStore(cluster, directory: directory)
    clockGrader = ClockGrader(cluster)
    keyIDs = ReloadKeys.names(of: cluster.plan.cluster.keys)
    timer.setEventHandler { [steps = cluster.steps] in steps.tick() }
    timer.activate()
  }

  /// Until the task is cancelled.
  nonisolated func serve() async {
    let (steps, changes) = (cluster.steps, cluster.controls.changes())
    steps.post()
    await withTaskGroup(of: Void.self) { group in
      group.addTask { await steps.serve { await self.takeStep(isChange: $0) } }
      group.addTask { [controls = cluster.controls] in
        var seen: UInt64 = 0
        for await _ in changes {
          let revision: UInt64 = controls.view.revision
          if exchange(&seen, with: revision) != revision { steps.post() }
        }
      }
    }
  }

  private func takeStep(isChange: Bool) async {
    let node = plan.node
    var step = ClusterStep(node: node, intents: intents)
    if case let kept = controls.view.keptVIPs, !kept.isEmpty { step.report.vipsKept = kept.sorted() }
    step.report.vipsHeld = controls.view.elector.map { $0.vips.filter { $0.role == .holder }.map(\.name).sorted() }
    peers.link.heardPaths = (controls.view.elector?.members ?? []).reduce(into: [:]) { all, member in
      all[member.name] = member.paths.indices.filter { member.paths[$0].isHeard == true }
    }
    clockStore.follow(cluster)
    clockGrader.grade(cluster)
    for part in parts { await part.step(&step) }
    step.report.keyIDs = keyIDs
    let (report, now) = (step.report, step.now)
    let since = reports[node].map { now - $0.at } ?? Self.longestInterval
    let isNews: Bool = report != reported
    if reported == nil || since >= (isNews ? Self.shortestInterval : Self.longestInterval) {
      send(report, to: nil)
      reported = report
      cluster.update { $0.reports[node] = .init(report: report, at: now) }
    }
    let reportDue: Instant =
      (reports[node]?.at ?? now) + (report == reported ? Self.longestInterval : Self.shortestInterval)
    let next: Instant = min(
      pace.next(after: now, isChange: isChange || isNews, hasDeadline: step.hasDeadline), reportDue)
    timer.schedule(deadline: .now() + .nanoseconds(Int((next - Clock.monotonic).nanoseconds)))
    await tracker.noteDrained()
  }

  /// Adds the fields that depend on the moment of sending.
  private func send(_ report: NodeReport, to peer: NodeName?) {
    var report = report
    let ages = cluster.drainClock.ages(now: Clock.monotonic).filter { report.draining.contains($0.node) }
    report.clock = .init(unixNanoseconds: Clock.unixNanoseconds, drains: ages)
    peers.link.send(.report(report), to: peer)
  }

  func receive(_ event: PeerEvent) {
    if case .connected = event.kind, let own = reports[plan.node] { send(own.report, to: event.peer) }
  }

  func follow(_ plan: SupervisorPlan) {
    keyIDs = ReloadKeys.names(of: self.plan.cluster.keys)
    // The next member may be reloaded at once, and asks which keys this one accepts.
    reported = nil
  }

  func contribute(to sources: inout APISources) {
    let (skews, node) = (cluster.state.clockSkews, sources.node)
    sources.conditions += peers.link.conditions + skews.conditions(on: node, now: .now)
    if skews.isAlone, !clockGrader.isStarting, plan.cluster.members.count > 1 {
      sources.warn(
        .clockUnconfirmed, .node(node.text),
        "no other member has confirmed the clock of \(node): if it is late, expired invitations still work (check `date` there)"
      )
    }
    sources.clocksAhead = skews.ahead(of: .now)
    sources.electorsRunElsewhere = freshReports.contains { $0.key != node && $0.value.vipsHeld != nil }
  }
}
