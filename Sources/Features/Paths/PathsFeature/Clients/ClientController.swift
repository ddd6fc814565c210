// The agent's part for the check `clients`. A round blocks, so the grader has a queue of its own.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import Fitness
internal import Kernel
internal import Paths
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization

final class ClientController: AgentPart, ClusterReading {
  enum Message: Codable {
    case clientReport(ClientReport)
  }

  private struct State {
    var cloud: CloudConfiguration?
    var hasNewPlan: Bool = false
    var findings: ClientGrader.Findings = ClientGrader.Findings()
    var askedClients: [FailingClient] = []
    var error: String?
  }

  let cluster: Cluster
  private let queue: DispatchQueue = DispatchQueue(label: "clients")
  private let grader: Mutex<ClientGrader>
  private let state: Mutex<State>

  init(_ cluster: Cluster, cloud: CloudConfiguration?) {
    self.cluster = cluster
    grader = Mutex(ClientGrader(ClientTargets(cluster.plan, cloud: cloud)))
    state = Mutex(State(cloud: cloud))
  }

  func run(_ agent: any RunningAgent) async throws {
    let timer: any DispatchSourceTimer = DispatchSource.makeTimerSource(queue: queue)
    timer.schedule(deadline: .now(), repeating: .milliseconds(Int(ClientGrader.interval.milliseconds)))
    timer.setEventHandler { [self] in grader.withLock { playRound(&$0) } }
    timer.activate()
    defer { timer.cancel() }
    try await gracefulShutdown()
  }

  private func playRound(_ grader: inout ClientGrader) {
    if state.withLock({ exchange(&$0.hasNewPlan, with: false) }) {
      grader.follow(ClientTargets(plan, cloud: state.withLock { $0.cloud }))
    }
    let (shared, now): (Cluster.State, Instant) = (cluster.state, Clock.monotonic)
    let hints: ClientHints = hints
    var failure: String?
    do {
      let others: Set<IPAddress> = Set(shared.otherAddresses.values.joined())
      for report in try grader.round(shared.plan.node, controls.view, otherAddresses: others, hints: hints, now: now) {
        peers.send(Message.clientReport(report), to: nil)
      }
    } catch { failure = "this node cannot watch its clients' handshakes: \(error)" }
    let findings: ClientGrader.Findings = grader.findings(shared.plan, hints: hints, now: now)
    let asked: [FailingClient] = grader.askedClients
    state.withLock { state in
      (state.askedClients, state.error) = (asked, failure)
      if exchange(&state.findings, with: findings).facts != findings.facts {
        controls.setFacts(findings.facts, from: .clients)
      }
    }
  }

  private var hints: ClientHints {
    let (plan, reports) = (plan, freshReports)
    let voters: [NodeName] = plan.cluster.members.filter { $0.role == .voter && $0.name != plan.node }.map(\.name)
    return ClientHints(
      blockedPorts: blockedPorts, own: reports[plan.node]?.network, others: voters.compactMap { reports[$0]?.network })
  }

  /// By this node's rules, by its peers' probes, and by their probes of the services that it leads.
  private var blockedPorts: Set<UInt16> {
    let node: NodeName = plan.node
    let probes: [ServiceView.LeaderPorts] = freshReports.values.flatMap { $0.services ?? [] }.compactMap(\.leaderPorts)
      .filter { $0.leader == node }
    return Set(probes.flatMap(\.closed)).subtracting(probes.flatMap(\.responding)).union(
      cluster.state.networkFaults.blockedPorts[node] ?? [])
  }

  func prepare(_ reload: inout Reload) -> PreparedReload? {
    PreparedReload(commit: { [self, cloud = reload.configuration.cloud] in
      state.withLock { ($0.cloud, $0.hasNewPlan) = (cloud, true) }
    })
  }

  func follow(_ plan: SupervisorPlan) { state.withLock { $0.hasNewPlan = true } }

  func receive(_ event: PeerEvent) {
    if case .connected = event.kind {
      queue.async { [self, peer = event.peer] in
        for report in grader.withLock({ $0.introductions }) { peers.send(Message.clientReport(report), to: peer) }
      }
    }
    guard case .clientReport(let report)? = event.message(Message.self) else { return }
    queue.async { [self, peer = event.peer] in grader.withLock { $0.hear(report, from: peer, now: Clock.monotonic) } }
  }

  func step(_ step: inout ClusterStep) {
    let (causes, asked): ([Evidence.Status: String], [FailingClient]) = state.withLock {
      ($0.findings.causes, $0.askedClients)
    }
    step.report.network?.failingClients = causes[.critical]
    step.report.network?.doubtfulClients = causes[.degraded]
    step.report.network?.askedClients = asked.isEmpty ? nil : asked
  }

  func contribute(to sources: inout APISources) {
    let (error, strangers): (String?, String?) = state.withLock { ($0.error, $0.findings.causes[.warning]) }
    sources.warn(.agentWarning, .agent, error)
    sources.warn(
      .agentWarning, .agent,
      strangers.map { "on \(plan.node), \($0) (if they are welcome, check the firewall and the route back)" })
  }
}
