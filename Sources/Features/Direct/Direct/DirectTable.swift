// The servers of one pool and its fallback pools for one address family, and the rows that share new flows among them.

internal import Control
package import Primitives

/// The ways from this node to servers.
package struct ServerPaths: Sendable {
  /// Directly connected networks, with the index of their interface.
  package var networks: [(prefix: AddressPrefix, link: UInt32)] = []
  package var voters: [IPAddress: NodeName] = [:]
  package var names = ServerNames()
  /// Voters without heartbeats, or without responses in the tunnel.
  package var unreachable: Set<NodeName> = []
  /// Voters that have not responded in the tunnel yet. They get new flows only if no other server is up.
  package var untried: Set<NodeName> = []
  /// Voters that drain or stop. They get new flows only if no other server is usable.
  package var leaving: Set<NodeName> = []
  /// By pool: the voters without a share of its VIP. They too get new flows only if no other server is usable.
  package var withoutShare: [String: Set<NodeName>] = [:]
  /// By pool: the voters that have given up the addresses of its VIPs. Their flows move, as in maintenance.
  package var withdrawn: [String: Set<NodeName>] = [:]
  /// The leaving voters without heartbeats.
  package var stopped: Set<NodeName> = []
  /// Voters that were reachable a moment ago. Their UDP pins wait for them.
  package var expected: Set<NodeName> = []
  /// Pools of UDP listeners, if the tunnel runs over IPv6 and so cannot fragment.
  package var poolsWithoutVoters: Set<String> = []
  /// Servers that fail their probes count as down, but `on_down` does not apply.
  package var probed: ProbeVerdict = ProbeVerdict()

  package init() {}
}

package struct DirectTable: Equatable, Sendable {
  package struct Key: Hashable, Sendable {
    package let pool: String
    let family: IPAddress.Family
    /// Voters accept the VIP's packets from the tunnel.
    let hasTunnel: Bool

    var word: UInt64 { max(1, StableHash.hash("\(pool) \(family.rawValue) \(hasTunnel)")) }
  }

  package enum Path: Equatable, Sendable {
    case link(UInt32)
    case member(NodeName)
  }

  package enum Obstacle: Error, Sendable {
    case offLink, needsIPv6, unlistedMember, unreachableMember, udpInIPv6, tooMany
  }

  package struct Server: Equatable, Sendable {
    package let pool: String
    package let name: String
    let address: IPAddress
    package let path: Path
    package let isDown: Bool
    package let isDraining: Bool

    var isVoter: Bool { if case .member = path { true } else { false } }

    var words: [UInt64] {
      let down: UInt64 = isDown ? 1 << 32 : 0
      switch path {
      case .link(let link): return address.words + [0, down | UInt64(link)]
      case .member(let name): return address.words + [StableHash.hash(name.text), down]
      }
    }
  }

  /// A pin counts only while its server is here.
  package private(set) var servers: [ServerID: Server] = [:]
  /// Pins to a server's other addresses lead to its present one. If that is another machine, it resets them like any server.
  private(set) var aliases: [ServerID: ServerID] = [:]
  package private(set) var weights: [ServerID: Int] = [:]
  /// By `POOL/SERVER`.
  package private(set) var obstacles: [String: Obstacle] = [:]
  private(set) var rows: [ServerID] = []

  init(
    _ key: Key, _ pools: [PoolConfiguration], _ states: SettledPools, _ paths: ServerPaths, seed: UInt64, before: Self?
  ) {
    var usable: [ServerStatus] = []
    for pool in pools {
      let found = add(states.servers[pool.name] ?? [], of: pool, key, paths)
      if usable.isEmpty { usable = found }
    }
    aliases = paths.names.aliases(of: servers)
    let hasPrimary = usable.contains { $0.state == .up }
    for server in usable where server.state == .up || !hasPrimary {
      weights[ServerID(server.endpoint.address), default: 0] += server.weight
    }
    rows = if let before, before.weights == weights { before.rows } else { Rendezvous.rows(weights, seed: seed) }
  }

  package var serversInRows: [Server] { weights.keys.compactMap { servers[$0] } }

  func server(of pin: Pin) -> Server? { servers[pin.server] ?? aliases[pin.server].flatMap { servers[$0] } }

  func agrees(with pin: Pin) -> Bool { !rows.isEmpty && rows[Int(pin.row)] == pin.server }

  /// Returns the servers that can take new flows.
  private mutating func add(_ states: [ServerStatus], of pool: PoolConfiguration, _ key: Key, _ paths: ServerPaths)
    -> [ServerStatus]
  {
    let owners = Dictionary(pool.servers.map { ($0.name, $0.member) }, uniquingKeysWith: { first, _ in first })
    var (usable, untried, leaving): ([ServerStatus], [ServerStatus], [ServerStatus]) = ([], [], [])
    for server in states where server.state != .maint && !server.endpoint.address.isUnspecified {
      let address = server.endpoint.address
      let voter = paths.voters[address] ?? paths.voters.values.first { $0 == owners[server.name] }
      if let voter, paths.withdrawn[key.pool]?.contains(voter) == true { continue }
      do throws(Obstacle) {
        let (id, path) = (ServerID(address), try Self.path(to: address, voter: voter, key, paths))
        guard servers.count < DirectListener.maximumServersPerPool else { throw .tooMany }
        // The state of a draining server hides its health.
        let fails =
          server.state == .down || server.state == .drain && server.passedAt == nil && !server.lastCheck.isEmpty
        if fails, pool.onDown == .reset { continue }
        let isUnreachable = voter.map(paths.unreachable.contains) ?? false
        let isExcluded = paths.probed.excluded[key]?.contains(id) == true
        let isGone = isUnreachable && voter.map(paths.expected.contains) != true
        // A stopped voter still passes its checks. Silence without an announcement may be this node's own fault.
        let isReset = pool.onDown == .reset && isGone && voter.map(paths.stopped.contains) == true
        if !isReset, servers[id]?.isDown != false {
          servers[id] = Server(
            pool: pool.name, name: server.name, address: address, path: path, isDown: fails || isGone || isExcluded,
            isDraining: server.state == .drain)
        }
        guard server.state.takesNewClients(weight: server.weight), !isExcluded else { continue }
        if isUnreachable { throw .unreachableMember }
        if let voter, paths.leaving.contains(voter) || paths.withoutShare[key.pool]?.contains(voter) == true {
          leaving.append(server)
        } else if voter.map(paths.untried.contains) ?? (paths.probed.admitted[key]?.contains(id) == false) {
          untried.append(server)
        } else {
          usable.append(server)
        }
      } catch { obstacles["\(pool.name)/\(server.name)"] = error }
    }
    if !usable.contains(where: { $0.state == .up }) { usable += untried }
    return usable.isEmpty ? leaving : usable
  }

  private static func path(to address: IPAddress, voter: NodeName?, _ key: Key, _ paths: ServerPaths) throws(Obstacle)
    -> Path
  {
    if let voter {
      guard !paths.poolsWithoutVoters.contains(key.pool) else { throw .udpInIPv6 }
      guard key.hasTunnel else { throw .unlistedMember }
      return .member(voter)
    }
    guard key.family == .v4 || address.family == .v6 else { throw .needsIPv6 }
    let around = paths.networks.filter { $0.prefix.contains(address) }
    guard let network = around.max(by: { $0.prefix.length < $1.prefix.length }) else { throw .offLink }
    return .link(network.link)
  }
}
