// Asks the balancer for its figures. Readers take turns, so they get half a core at most.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct StatisticsSource: Sendable {
  private let context: FeatureContext
  private let tracker: StatusTracker
  private let turnstile: Turnstile = Turnstile()
  private let started: Instant = Clock.monotonic

  init(_ context: FeatureContext, _ tracker: StatusTracker) { (self.context, self.tracker) = (context, tracker) }

  var node: String { context.plan.node.text }

  /// Asks the balancer only for the selection. Throws `Refusal` while the balancer does not respond.
  func read<Value: Sendable>(
    _ select: @Sendable (ProxyList) throws -> ProxyList.Selection, _ make: @Sendable (Proxies) -> Value
  ) async throws -> Value {
    try await turnstile.pass {
      let list: ProxyList = ProxyList(context.board.configuration)
      let selection: ProxyList.Selection = try select(list)
      let figures: BalancerFigures = try await context.controls.figures(of: selection.scope)
      return make(
        Proxies(
          selection, of: list.configuration, figures, checks: context.controls.view.balancer?.pools ?? [],
          tracker: tracker))
    }
  }

  func information(_ proxies: Proxies) -> String {
    ProcessInformation(proxies: proxies, node: node, uptimeSeconds: (Clock.monotonic - started).milliseconds / 1_000)
      .text
  }
}
