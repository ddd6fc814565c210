// Explains a server on a member that is down because its program listens only on loopback. The balancer sees only a refused
// connection, so the server's own machine reads its sockets, and tells the other members.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Settings

actor LoopbackServers: AgentPart {
  enum Message: Codable {
    /// The sender's programs listen at these ports, but not at these addresses.
    case loopbackOnly([Target])
  }

  /// An address and port to which a server's clients or checks go.
  struct Target: Codable, Hashable {
    var endpoint: Endpoint
    var isUDP: Bool
  }

  private struct Reading {
    var targets: Set<Target>
    var found: [Target]
    var at: Instant
  }

  /// The sockets are read at most this often, unless other servers go down.
  private static let interval: TimeSpan = .seconds(1)
  private static let lifetime: TimeSpan = .seconds(3)
  /// Further ports of one machine get no explanation.
  private static let maximumCount: Int = 64

  private let context: FeatureContext
  private var reading: Reading?
  private var heard: [NodeName: (found: [Target], at: Instant)] = [:]

  init(_ context: FeatureContext) { self.context = context }

  func run(_ agent: any RunningAgent) async {
    guard let peers: PeerChannel = context.cluster?.peers else { return }
    await cancelWhenGracefulShutdown { [self] in
      while (try? await Task.sleep(untilPollEvery: .milliseconds(Self.interval.milliseconds))) != nil {
        let found: [Target] = await findHere(context.controls.view.balancer, context.board.configuration.pools)
        if !found.isEmpty { peers.send(Message.loopbackOnly(found), to: nil) }
      }
    }
  }

  func receive(_ event: PeerEvent) {
    if case .disconnected = event.kind { heard[event.peer] = nil }
    guard case .loopbackOnly(let found)? = event.message(Message.self) else { return }
    heard[event.peer] = (Array(found.prefix(Self.maximumCount)), Clock.monotonic)
  }

  func contribute(to sources: inout APISources) {
    let (now, pools): (Instant, [PoolConfiguration]) = (Clock.monotonic, sources.configuration.pools)
    let elsewhere: [Target] = heard.values.filter { now - $0.at < Self.lifetime }.flatMap(\.found)
    let found: Set<Target> = Set(findHere(sources.view.balancer, pools) + elsewhere)
    guard !found.isEmpty else { return }
    for server in Self.downServers(sources.view.balancer, pools) {
      guard let target: Target = server.targets.first(where: found.contains) else { continue }
      sources.view.balancer?.pools[server.pool].servers[server.index].lastCheck +=
        "; the program listens only on loopback, so make it listen on \(target.endpoint) too"
    }
  }

  private func findHere(_ balancer: BalancerStatus?, _ pools: [PoolConfiguration]) -> [Target] {
    let targets: Set<Target> = Set(Self.downServers(balancer, pools).flatMap(\.targets))
    guard !targets.isEmpty else { return [] }
    if let reading, reading.targets == targets, Clock.monotonic - reading.at < Self.interval { return reading.found }
    let own: Set<IPAddress> = Set(NetlinkConnection.ownAddresses().filter { !$0.isLoopback })
    var found: [Target] = []
    for (isUDP, local) in Dictionary(grouping: targets.filter { own.contains($0.endpoint.address) }, by: \.isUDP) {
      let sockets: [Endpoint] = (try? ConnectionTable.listeners(isUDP: isUDP)) ?? []
      found += local.filter { (target: Target) -> Bool in
        let bound: [Endpoint] = sockets.filter { $0.port == target.endpoint.port }
        return !bound.isEmpty && bound.allSatisfy(\.address.isLoopback)
      }
    }
    found = Array(found.sorted { $0.endpoint.port < $1.endpoint.port }.prefix(Self.maximumCount))
    reading = Reading(targets: targets, found: found, at: Clock.monotonic)
    return found
  }

  /// `pool` and `index` are places in the balancer's status.
  private static func downServers(_ balancer: BalancerStatus?, _ pools: [PoolConfiguration])
    -> [(pool: Int, index: Int, targets: [Target])]
  {
    var down: [(pool: Int, index: Int, targets: [Target])] = []
    for (place, pool) in (balancer?.pools ?? []).enumerated() where pool.servers.contains(where: { $0.state == .down })
    {
      // Afloat itself decides where a service's program listens.
      guard let settings: PoolConfiguration = pools.first(where: { $0.name == pool.name }), settings.ofService == nil
      else { continue }
      let isUDP: Bool = settings.check.kind.datagram != nil
      for (index, server) in pool.servers.enumerated() where server.state == .down {
        let ports: [UInt16] = [settings.check.port, server.endpoint.port].compactMap { $0 }
        let targets: [Target] = ports.map {
          Target(endpoint: Endpoint(address: server.endpoint.address, port: $0), isUDP: isUDP)
        }
        down.append((place, index, targets))
      }
    }
    return down
  }
}
