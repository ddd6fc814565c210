// Probes the ports at a VIP on request. The members' own rounds take 10 s to call a port closed, which is too long for a drill.

internal import AgentKit
internal import Control
internal import Dispatch
internal import Kernel
internal import Primitives

struct DrillProbe: ClusterReading {
  enum Command: Codable, Sendable {
    case probeVIP(String, furtherPorts: Set<UInt16>)
    case surveyVIP(String)
    case askPrograms([VIPPort])
    /// Only release 0.3.0 sends or gets this.
    case countOwnConnections(String)
    case countAllOwnConnections
    case listForwardedVIPs
    case isDrilling
  }

  /// All lists are empty if the prober's packets for the VIP would stay on its own host.
  struct Result: Codable, Sendable {
    var open: [Endpoint] = []
    var refused: [Endpoint] = []
    var dropped: [Endpoint] = []

    var isEmpty: Bool { open.isEmpty && refused.isEmpty && dropped.isEmpty }

    mutating func add(_ other: Result) {
      self.open += other.open
      self.refused += other.refused
      self.dropped += other.dropped
    }
  }

  private static let timeout: TimeSpan = .milliseconds(400)
  /// Further addresses and ports of a VIP are not probed.
  static let maximumCount: Int = 64
  /// The programs at further ports get no request.
  static let maximumAskedCount: Int = 8

  let cluster: Cluster
  let furtherPorts: Set<UInt16>

  /// Asks the members other than `holder` in turn, up to the first one that can probe.
  func ask(about vip: String, besides holder: NodeName) async -> Result {
    let others: [NodeName] = peers.connected.intersection(freshReports.keys).sorted()
    for member in ([plan.node] + others).filter({ $0 != holder }).prefix(3) {
      let result: Result? =
        member == plan.node
        ? await run(at: vip)
        : await peers.request(Command.probeVIP(vip, furtherPorts: furtherPorts), of: member, timeout: .seconds(1))?
          .decoded(as: Result.self)
      if let result, !result.isEmpty { return result }
    }
    return Result()
  }

  /// In the order of `ports`. Nil if no other member than `holder` can ask.
  func responses(at ports: [VIPPort], besides holder: NodeName) async -> [ProgramResponse]? {
    let others: [NodeName] = peers.connected.intersection(freshReports.keys).sorted()
    for member in ([plan.node] + others).filter({ $0 != holder }).prefix(3) {
      let found: [ProgramResponse]? =
        member == plan.node
        ? await responses(at: ports)
        : await peers.request(Command.askPrograms(ports), of: member, timeout: .seconds(3))?.decoded(
          as: [ProgramResponse].self)
      if found?.count == ports.count { return found }
    }
    return nil
  }

  /// Ports that are not at a VIP of another host are left out.
  func responses(at ports: [VIPPort]) async -> [ProgramResponse] {
    let addresses: [IPAddress] = plan.cluster.vips.flatMap(\.addresses).map(\.address)
    let targets: [VIPPort] = ports.prefix(Self.maximumAskedCount).filter {
      addresses.contains($0.address) && (try? NetlinkConnection().leavesHost(towards: $0.address)) == true
    }
    let tasks: [Task<ProgramResponse, Never>] = targets.map { target in
      Task {
        await withCheckedContinuation { done in
          DispatchQueue.global().async { done.resume(returning: ProgramResponse(of: target)) }
        }
      }
    }
    var all: [ProgramResponse] = []
    for task in tasks { all.append(await task.value) }
    return all
  }

  func run(at name: String) async -> Result {
    guard let vip: VIPConfiguration = plan.cluster.vips.first(where: { $0.name == name }), vip.announcement != .cloud
    else {
      return Result()
    }
    let binds: [Endpoint] = (bindsOfVIPs ?? []) + freshReports.values.flatMap { $0.network?.servedPorts ?? [] }
    let others: [UInt16] = plan.services.filter { $0.vip == name }.flatMap(\.ports) + furtherPorts
    let remote: [IPAddress] = vip.addresses.map(\.address).filter {
      (try? NetlinkConnection().leavesHost(towards: $0)) == true
    }
    let targets: [Endpoint] = remote.flatMap { address in
      Set(binds.filter { $0.address.receives(at: address) }.map(\.port) + others).sorted().map {
        Endpoint(address: address, port: $0)
      }
    }
    let outcomes: [Endpoint: PortProbe.Outcome] = await withCheckedContinuation { done in
      DispatchQueue.global().async {
        done.resume(returning: PortProbe.run(Array(targets.prefix(Self.maximumCount)), timeout: Self.timeout))
      }
    }
    return Result(
      open: targets.filter { outcomes[$0] == .open }, refused: targets.filter { outcomes[$0] == .refused },
      dropped: targets.filter { outcomes[$0] == .unreachable })
  }
}
