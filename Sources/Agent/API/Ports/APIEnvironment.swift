// The ports through which the routes reach the agent.

package import APIModel
internal import Control
internal import Kernel
package import Primitives
package import Settings

package struct APIEnvironment: Sendable {
  package var node: NodeName
  package var board: ConfigurationBoard
  package var reloads: any ReloadRequests
  package var started: APITime
  package var controls: any NodeControls
  package var requests: any OperatorRequests
  package var events: any EventSource
  package var certificates: any CertificateShowing
  package var stateDirectory: String
  let activity = ActivityCollector()
  /// Both are nil except on core members.
  package var zone: (any ZoneRequests)?
  package var rolling: (any RollingRequests)?
  /// Nil unless the agent has started with `cluster.adopt`.
  package var adoption: (any AdoptionRequests)?
  /// Nil without a cluster.
  package var jointReloads: (any JointReloadRequests)?
  /// Nil on core members.
  package var membership: (any MembershipRequests)?
  package var alerts: (any AlertRequests)?
  package var dns: @Sendable () -> APIDNS? = { nil }
  package var startErrors: @Sendable () -> [String] = { [] }
  /// Further sources of the warnings in `status`.
  package var warners: [@Sendable () async -> [String]] = []

  package init(
    node: NodeName, board: ConfigurationBoard, reloads: any ReloadRequests, started: APITime,
    controls: any NodeControls, requests: any OperatorRequests, events: any EventSource,
    certificates: any CertificateShowing, stateDirectory: String
  ) {
    self.node = node
    self.board = board
    self.reloads = reloads
    self.started = started
    self.controls = controls
    self.requests = requests
    self.events = events
    self.certificates = certificates
    self.stateDirectory = stateDirectory
  }

  /// The one in force.
  package var configuration: Configuration { board.configuration }

  /// All that an answer is made of, now.
  package func sources() async -> APISources {
    var warnings = await requests.warnings()
    for warner in warners { warnings += await warner() }
    if let refusal = board.refusal, !board.isFallback { warnings.append(refusal) }
    if let failure = await rolling?.warning { warnings.append(failure) }
    var sources = APISources(
      node: node, version: Software.version, started: started, configuration: configuration, view: controls.view,
      drains: await requests.drains(), switches: await requests.switches(), warnings: warnings,
      electorsRunElsewhere: await requests.electorsRunElsewhere(), disputes: await requests.disputes(),
      addressDifferences: await requests.addressDifferences())
    sources.network = await requests.networkFaults()
    sources.fallbackReason = board.isFallback ? board.refusal : nil
    sources.startErrors = startErrors()
    sources.clocksAhead = await requests.clocksAhead()
    sources.serviceViews = await requests.serviceViews()
    sources.formerVoters = await requests.formerVoters()
    sources.certificates = certificates.view
    sources.rolling = await rolling?.unfinished()
    sources.membership = await membership?.shown
    sources.zone = await zone?.summary()
    sources.alerts = alerts?.shown
    sources.dns = dns()
    sources.now = APITime(unixNanoseconds: Clock.unixNanoseconds)
    return sources
  }

  package func status() async -> APIStatus {
    var status = await sources().status
    status.stateDirectory = stateDirectory
    return status
  }
}
