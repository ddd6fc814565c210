// The life cycle of everything that runs in the agent, be it a part of the core or of a feature. The agent calls its parts in the
// order of their list, and stops them in the reverse order. Every requirement does nothing by default.

package import APIModel
package import Control
package import Intents
internal import Kernel
package import Primitives

package protocol AgentPart: Sendable {
  // MARK: Start and stop

  /// Comes before the children start, and must not wait.
  func start(_ agent: any RunningAgent)
  /// Lasts until a graceful shutdown, which comes before the children stop unless `outlastsChildren`.
  func run(_ agent: any RunningAgent) async throws
  var outlastsChildren: Bool { get }
  /// The children still run. False keeps the ports of services shut after the agent's end.
  func prepareStop() async -> Bool
  /// The children have ended.
  func stop() async
  /// Harm that the stop has done. The agent then exits with status 1.
  var stopError: String? { get }

  // MARK: Planned changes

  /// Changes nothing, and decides nothing.
  func risks(of change: ProposedChange) async -> [Risk]

  /// Judges another configuration, and changes nothing yet. Throws `Refusal`, `SettingsError` or `SystemError`.
  func prepare(_ reload: inout Reload) async throws -> PreparedReload?
  /// The children go by another plan, after a reload or after `PlanControl.replan`.
  func follow(_ plan: SupervisorPlan) async

  // MARK: Other members, and the children

  /// All parts get all events, one at a time. Slow work belongs into a task of its own.
  func receive(_ event: PeerEvent) async
  /// A member steps after every change, and at the times of `StepPace`. A step must not wait for a peer or for `StepRequests`.
  func step(_ step: inout ClusterStep) async
  /// Comes on the supervisor's thread, and must not wait.
  func hear(_ notice: ChildNotice)

  // MARK: The API

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent)
  /// Adds the part's sections and conditions to the status.
  func contribute(to sources: inout APISources) async
  func addMetrics(to metrics: inout MetricsText, _ sources: APISources)
}

extension AgentPart {
  package func start(_ agent: any RunningAgent) {}
  package func run(_ agent: any RunningAgent) async throws {}
  package var outlastsChildren: Bool { false }
  package func prepareStop() async -> Bool { true }
  package func stop() async {}
  package var stopError: String? { nil }
  package func risks(of change: ProposedChange) async -> [Risk] { [] }
  package func prepare(_ reload: inout Reload) async throws -> PreparedReload? { nil }
  package func follow(_ plan: SupervisorPlan) async {}
  package func receive(_ event: PeerEvent) async {}
  package func step(_ step: inout ClusterStep) async {}
  package func hear(_ notice: ChildNotice) {}
  package func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {}
  package func contribute(to sources: inout APISources) async {}
  package func addMetrics(to metrics: inout MetricsText, _ sources: APISources) {}
}

extension [any AgentPart] {
  /// The part that offers a capability, such as `ServerRegistry`.
  package func first<Capability>(offering type: Capability.Type) -> Capability? {
    lazy.compactMap { $0 as? Capability }.first
  }
}

/// The core of the agent, as far as it is built from the parts. So parts get it as an argument, and do not store it.
package protocol RunningAgent: Sendable {
  /// A feature finds another one's capability here.
  var parts: [any AgentPart] { get }
  var drains: any DrainControl { get }
  var plans: any PlanControl { get }
  var configurations: any ConfigurationControl { get }
  /// As `afloat move`. Throws `Refusal`.
  func move(_ request: APIMoveRequest) async throws -> APIMoveAnswer
  /// As `afloat server`, with its preflight. Throws `Refusal`.
  func setServer(_ request: APIServerRequest) async throws -> APIServerAnswer
  /// Everything that the status is made of, now.
  func sources() async -> APISources
  func status(of sources: APISources) -> APIStatus
}

extension RunningAgent {
  /// The preflight of an order. Returns warnings.
  package func admit(isForced: Bool?, _ change: @escaping @Sendable (inout Forecast) -> Void) async throws(Refusal)
    -> [String]
  {
    try RiskJudge(.order, isForced: isForced == true).judge(await parts.risks(of: .order(change)))
  }

  package var certificates: [APICertificate] {
    parts.first(offering: (any CertificateListing).self)?.certificates ?? []
  }
  package var lostCertificateNames: [String: String] {
    parts.first(offering: (any CertificateListing).self)?.namesLost ?? [:]
  }
}

package struct ClusterStep: Sendable {
  package let now = Clock.monotonic
  /// All parts act on the same document.
  package let intents: Intents
  /// This member's report, which the parts fill in.
  package var report: NodeReport
  /// A part sets this while it waits for a deadline, or polls something. The next step then comes after `StepPace.busyInterval`.
  package var hasDeadline: Bool = false

  package init(node: NodeName, intents: Intents) {
    self.intents = intents
    report = NodeReport(node: node, intentsDigest: intents.digest, draining: intents.drains.keys.sorted())
    // Without it, release 0.3.0 refuses `reload --all`.
    if ProtocolLevel.floor < .numbered { report.reloadsJointly = true }
  }
}

package enum ChildNotice: Sendable {
  /// See `ElectorReport.lease`.
  case lease(service: String, number: UInt64)
  /// The name server waits for a sign of life of another site.
  case proofWanted
  /// See `PageDeletion.id`.
  case pagesDeleted([UInt64])
  /// See `BalancerReport.writersTaken`.
  case writersTaken(serial: UInt64)
  case traffic(TrafficSample)
}
