// The members exchange their `HostReport`s, so that each one's status shows a problem before a failover does.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization

final class HostWatch: AgentPart, ClusterReading {
  enum Message: Codable {
    case hostReport(HostReport)
  }

  private static let interval: Duration = .seconds(2)

  private let place: ApplyPlace
  private let driver: ApplyDriver
  private let hosts = Mutex<[NodeName: HostReport]>([:])
  private let isExamining = Atomic(false)

  init(_ place: ApplyPlace, _ driver: ApplyDriver) { (self.place, self.driver) = (place, driver) }

  var cluster: Cluster { place.cluster }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown { [self] in
      while (try? await Task.sleep(for: Self.interval)) != nil {
        let diskProblem = await driver.retryDisk()
        // A root may be on a network file system that hangs, so no task waits for the result.
        guard !isExamining.exchange(true, ordering: .sequentiallyConsistent) else { continue }
        DispatchQueue.global().async { self.examine(diskProblem: diskProblem) }
      }
    }
  }

  private func examine(diskProblem: String?) {
    let node = plan.node
    var report = HostReport(of: node, place.board.configuration)
    if let diskProblem { report.conditions.append(Condition(.degraded, .hostProblem, .node(node.text), diskProblem)) }
    peers.send(Message.hostReport(report), to: nil)
    // This member's status has its own warnings already.
    report.conditions.removeAll { $0.severity == .warning }
    hosts.withLock { [report] in $0[node] = report }
    isExamining.store(false, ordering: .sequentiallyConsistent)
  }

  func receive(_ event: PeerEvent) {
    if case .disconnected = event.kind { hosts.withLock { $0[event.peer] = nil } }
    if case .hostReport(let report)? = event.message(Message.self) { hosts.withLock { $0[event.peer] = report } }
  }

  func contribute(to sources: inout APISources) {
    let current = hosts.withLock { $0 }.filter { $0.value.digest == sources.configuration.digest }
    guard let own = current[sources.node] else { return }
    for (member, report) in current.sorted(by: { $0.key < $1.key }) {
      sources.conditions += report.conditions
      guard report.passwords != own.passwords else { continue }
      sources.warn(
        .configurationWarning, .node(member.text),
        "\(member) and \(sources.node) use different password files (run afloat apply on the member with the right ones)"
      )
    }
    // A member without a report may have the address.
    for address in own.foreignAddresses
    where plan.cluster.members.allSatisfy({ current[$0.name]?.foreignAddresses.contains(address) == true }) {
      sources.conditions.append(
        Condition(
          .degraded, .hostProblem, .cluster,
          "a listener binds to \(address), which is neither a VIP nor an address of any member",
          remedy: "correct its `bind`, or add the address"))
    }
  }
}
