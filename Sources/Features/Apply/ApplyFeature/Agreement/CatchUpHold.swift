// A starting member joins the election before it learns of the versions and overrides that it has missed. With `serve: all`, it
// would serve clients by its outdated state, so it waits while other members can serve.

internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Settings

struct CatchUpHold: AgentPart, ClusterReading {
  /// The other agents reconnect within 2.5 s.
  private static let longestWait = TimeSpan.seconds(5)
  private static let tick = Duration.milliseconds(50)

  let place: ApplyPlace
  let driver: ApplyDriver
  let children: any ChildControls

  var cluster: Cluster { place.cluster }
  private var vips: [String] { plan.cluster.vips.with(.all).map(\.name) }

  func start(_ agent: any RunningAgent) { hold(vips) }

  func run(_ agent: any RunningAgent) async {
    let deadline = Clock.monotonic + Self.longestWait
    while !vips.isEmpty, Clock.monotonic < deadline, !Task.isShuttingDownGracefully, !isNeeded, await !hasCaughtUp() {
      guard (try? await Task.sleep(for: Self.tick)) != nil else { break }
    }
    hold([])
  }

  private func hold(_ vips: [String]) {
    let cause = "it is fetching the changes that it may have missed"
    children.setFacts(vips.reduce(into: [:]) { $0[$1] = CheckFacts(obstacle: cause) }, from: .start)
  }

  private var isNeeded: Bool {
    guard let elector = controls.view.elector else { return false }
    // The others are waiting to hand over, so the hold would only delay their drains or stops.
    let voters = plan.cluster.members.filter { $0.role == .voter }.map(\.name)
    let others = elector.members.filter { $0.name != plan.node && voters.contains($0.name) }
    if !others.isEmpty, others.allSatisfy(\.draining) { return true }
    let isListening = elector.members.filter { $0.state == .starting }.map(\.name) == [plan.node]
    return !isListening && elector.vips.contains { vips.contains($0.name) && $0.eligible.isEmpty }
  }

  private func hasCaughtUp() async -> Bool {
    let own = freshReports[plan.node]?.intentsDigest
    guard freshReports.contains(where: { $0.key != plan.node && $0.value.intentsDigest == own }) else {
      return false
    }
    guard place.board.configuration.cluster?.apply == true else { return true }
    let node = await driver.node
    return !node.states.isEmpty && (!node.record.isBehind || node.isInTrial)
  }
}
