// Reads this host's routes and sends the probes of its links, once a second. A round blocks, so it has a queue of its own.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import Grading
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Synchronization

final class PathCollector: AgentPart, ClusterReading {
  private struct State {
    var sender: ProbeSender = ProbeSender()
    var deafness: [UInt32: DeafnessWatch] = [:]
    var interfaces: [PathSurvey.Link] = []
  }

  let cluster: Cluster
  private let checks: SharedChecks
  private let state: Mutex<State> = Mutex(State())
  private let failure: Mutex<String?> = Mutex(nil)

  init(_ checks: SharedChecks) { (cluster, self.checks) = (checks.cluster, checks) }

  func run(_ agent: any RunningAgent) async throws {
    let timer: any DispatchSourceTimer = DispatchSource.makeTimerSource(queue: DispatchQueue(label: "paths"))
    timer.schedule(deadline: .now() + 1, repeating: 1)
    timer.setEventHandler { [self] in playRound() }
    timer.activate()
    defer { timer.cancel() }
    try await gracefulShutdown()
  }

  private func playRound() {
    if let facts = checks.withView({ checks, view in checks.takeRoutes(view) { !DefaultRoute.isMissing(from: $0) } }) {
      controls.setFacts(facts, from: .uplink)
    }
    let result: Result<[String: CheckFacts], any Error> = Result { try state.withLock { try probe(&$0) } }
    controls.setFacts((try? result.get()) ?? [:], from: .paths)
    failure.withLock { if case .failure(let error) = result { $0 = "\(error)" } else { $0 = nil } }
  }

  /// Blocks for less than half a second.
  private func probe(_ state: inout State) throws -> [String: CheckFacts] {
    let (isWanted, needsInterfaces): (Bool, Bool) = checks.withState { ($0.plan.checksPaths, $0.needsInterfaces) }
    guard isWanted else {
      state = State()
      return [:]
    }
    let netlink: NetlinkConnection = try NetlinkConnection()
    if needsInterfaces { state.interfaces = try interfaces(netlink) }
    let round: PathRound = checks.withView { [interfaces = state.interfaces] checks, view in
      checks.beginPaths(view, interfaces: interfaces) { address in
        let route: DefaultRoute? = DefaultRoute(from: address, netlink)
        return PathSurvey.Route(
          exists: route != nil || !DefaultRoute.isMissing(from: address), interface: route?.interface,
          gateway: route?.gateway, targets: DefaultRoute.targets(address.family))
      }
    }
    var results: PathResults = PathResults()
    results.answered = try state.sender.play(round.probes, on: round.survey.links)
    results.received = round.survey.links.compactMapValues { link in
      (try? Files.read("/sys/class/net/\(link.name)/statistics/rx_packets")).flatMap {
        UInt64(String(decoding: $0.dropLast(), as: UTF8.self))
      }
    }
    for index in Array(state.deafness.keys) { state.deafness[index]?.poll() }
    results.deafLinks = Set(state.deafness.filter(\.value.isDeaf).keys)
    let (facts, suspects) = checks.withView { ($0.endPaths(round, results, $1), $0.suspectLinks) }
    state.deafness = state.deafness.filter { suspects.contains($0.key) }
    for index in suspects where state.deafness[index] == nil {
      state.deafness[index] = try DeafnessWatch(interface: index)
    }
    return facts
  }

  private func interfaces(_ netlink: borrowing NetlinkConnection) throws(SystemError) -> [PathSurvey.Link] {
    let vips: Set<IPAddress> = Set(plan.cluster.vips.flatMap(\.addresses).map(\.address))
    let own: [InterfaceAddress] = try netlink.addresses().filter { !$0.isOurs && !vips.contains($0.prefix.address) }
    let byLink: [UInt32: [InterfaceAddress]] = Dictionary(grouping: own, by: \.interface)
    return try netlink.links().filter { $0.hasCarrier && $0.hardwareAddress != 0 && !$0.isAddressOnly }.compactMap {
      device in
      byLink[device.index].map {
        PathSurvey.Link(
          index: device.index, name: device.name, mtu: device.mtu, hardwareAddress: device.hardwareAddress,
          addresses: $0.map(\.prefix))
      }
    }
  }

  func contribute(to sources: inout APISources) {
    sources.warn(
      .agentWarning, .agent, failure.withLock { $0 }.map { "this node cannot check its links and gateways: \($0)" })
  }
}
