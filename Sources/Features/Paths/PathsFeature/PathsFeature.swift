// The checks of a member's link, of its way to the clients, and of its clients' handshakes.

internal import APIModel
package import AgentKit
internal import Control
internal import Dispatch
internal import Kernel
internal import Paths
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization

package enum PathsFeature: Feature {
  package static func prepare(_ start: inout PlannedStart) -> Builder {
    { [cloud = start.configuration.cloud] context in
      context.cluster.map { [PathController($0), ClientController($0, cloud: cloud)] } ?? []
    }
  }
}

/// Runs a round each second. A round blocks, so it has a queue of its own.
private final class PathController: AgentPart, ClusterReading {
  let cluster: Cluster
  private let grader: Mutex<PathGrader> = Mutex(PathGrader())
  private let uplinks: Mutex<UplinkGrader> = Mutex(UplinkGrader())
  private let ownRoute: Mutex<OwnRouteGrader> = Mutex(OwnRouteGrader())
  private let ownGrades: Mutex<Grades?> = Mutex(nil)
  private let failure: Mutex<String?> = Mutex(nil)

  init(_ cluster: Cluster) { self.cluster = cluster }

  func run(_ agent: any RunningAgent) async throws {
    let timer: any DispatchSourceTimer = DispatchSource.makeTimerSource(queue: DispatchQueue(label: "paths"))
    timer.schedule(deadline: .now() + 1, repeating: 1)
    timer.setEventHandler { [self] in playRound() }
    timer.activate()
    defer { timer.cancel() }
    try await gracefulShutdown()
  }

  private func playRound() {
    if let facts = uplinks.withLock({ $0.round(plan, controls.view) }) { controls.setFacts(facts, from: .uplink) }
    let grades: Grades? = ownRoute.withLock { $0.round(plan) }
    ownGrades.withLock { $0 = grades }
    let result: Result<[String: CheckFacts], any Error> = Result {
      try grader.withLock { try $0.round(plan, controls.view, otherAddresses: cluster.state.otherAddresses) }
    }
    controls.setFacts((try? result.get()) ?? [:], from: .paths)
    failure.withLock { if case .failure(let error) = result { $0 = "\(error)" } else { $0 = nil } }
  }

  func step(_ step: inout ClusterStep) { step.report.ownRoute = ownGrades.withLock { $0?.packed } }

  func contribute(to sources: inout APISources) {
    sources.warn(
      .agentWarning, .agent, failure.withLock { $0 }.map { "this node cannot check its links and gateways: \($0)" })
    let services: [String] = plan.services.filter { $0.vip == nil }.map(\.name)
    guard !services.isEmpty, let elector: ElectorStatus = controls.view.elector else { return }
    // A network in which no member has a default route works without one.
    guard freshReports.values.contains(where: { $0.ownRoute.flatMap(Grades.init(packed:))?.good.isEmpty == false })
    else { return }
    // These members have the condition already, for a VIP.
    let named: [NodeName] = elector.vips.flatMap { elector.grades(for: $0) }.filter {
      !$0.grades.bad.isDisjoint(with: .paths)
    }.map(\.member)
    for (member, report) in freshReports.sorted(by: { $0.key < $1.key }) where !named.contains(member) {
      guard let fault = report.ownRoute.flatMap(Grades.init(packed:))?.bad.pathFault else { continue }
      sources.conditions.append(
        Condition(
          .pathFailing, .node(member.text),
          "\(member) \(fault.predicate), and may fail clients of service \(services.shortList)", remedy: fault.remedy))
    }
  }
}
