// Looks for faults that the health checks miss: sends the servers' probes, and compares this voter with the others.

internal import APIModel
internal import AgentKit
internal import Control
internal import Direct
internal import Kernel
internal import Primitives
internal import Wire

struct DirectObserver {
  /// Further conditions are left out, so that all fit a frame of the agents' channel.
  private static let maximumConditionCount = 32

  private var sockets: ProbeSockets = ProbeSockets()
  private var links: [ProbeLink] = []
  private var mtus: [String: Int] = [:]
  private var probes = ServerProbes(serial: .random(in: 0 ... .max))
  private var verdict = ProbeVerdict()
  private var comparison = VoterComparison()
  private var differences: [VoterComparison.Difference] = []

  mutating func see(_ all: [NetworkLink], own: [InterfaceAddress], vips: [VIPConfiguration], plan: ClusterPlan) {
    func logsMartians(_ name: String) -> Bool {
      let value = try? Files.read("/proc/sys/net/ipv4/conf/\(name)/log_martians", limit: 64)
      return value?.first == UInt8(ascii: "1")
    }
    let others = plan.cluster.members.filter { $0.role == .voter && $0.name != plan.node }.flatMap(\.addresses)
    let floating = Set(vips.flatMap(\.addresses).map(\.address))
    links = all.compactMap { link in
      let addresses = own.filter { $0.interface == link.index && !floating.contains($0.prefix.address) }.map(\.prefix)
      guard !addresses.isEmpty else { return nil }
      var probed = ProbeLink(
        index: link.index, mac: link.hardwareAddress, mtu: link.mtu, addresses: addresses,
        logsMartians: logsMartians("all") || logsMartians(link.name))
      probed.witnesses = others
      return probed
    }
    // With BGP, the voters may be on different links, and their routers report a smaller MTU to the clients.
    mtus = vips.with(.arp).reduce(into: [:]) { mtus, vip in
      mtus[vip.name] = all.first { $0.name == vip.interface }?.mtu
    }
  }

  mutating func probe(
    _ listeners: [DirectListener], pools: [PoolConfiguration], layout: DirectLayout, states: SettledPools, now: Instant
  ) -> ProbeVerdict {
    sockets.receive(for: &probes)
    let due = probes.advance(listeners, pools: pools, layout: layout, states: states, links: links, now: now)
    if !due.isEmpty { sockets.send(due, of: &probes) }
    // ARP is rare, so its socket stays.
    sockets.close(keeping: listeners.isEmpty ? [] : probes.awaited.union([.frames(.arp)]))
    verdict.update(probes, listeners, pools: pools, layout: layout, states: states, links: links)
    return verdict
  }

  mutating func hear(_ views: [NodeName: VoterView], now: Instant) {
    for (voter, view) in views { comparison.hear(view, from: voter, now: now) }
  }

  /// Returns this node's view for the others. `states` is nil without current check results.
  mutating func compare(_ states: SettledPools?, now: Instant) -> VoterView? {
    let own = states.map { VoterView(mtus: mtus, states: $0) }
    differences = comparison.compare(own, now: now)
    return own
  }

  func conditions(node: String) -> [Condition] {
    var all: [Condition] = []
    func add(
      _ code: Condition.Code, _ subject: Condition.Subject, _ message: String, _ remedy: String,
      severity: Condition.Severity = .degraded
    ) { all.append(Condition(as: severity, code, subject, "\(node) \(message)", remedy: remedy, nodes: [node])) }
    let sameMTU = "give all voters and servers the same MTU"
    var down: [String: [String]] = [:]
    for difference in differences {
      switch difference {
      case .downOnlyHere(let pool, let server): down[pool, default: []].append("\(pool)/\(server)")
      case .smallerMTU(let vip, let own, let largest):
        add(
          .directMTUDiffers, .vip(vip),
          "cannot pass large packets of VIP \(vip): its MTU is \(own), but another voter's is \(largest)", sameMTU)
      }
    }
    for (pool, names) in down {
      add(
        .directServerUnusable, .pool(pool), "has failing checks of \(names.sorted().shortList), unlike another voter",
        "run afloat pools on \(node), and drain it if its network is at fault")
    }
    for (pool, faults) in verdict.faults {
      for (fault, servers) in faults {
        let names = servers.map { "\(pool)/\($0)" }.sorted().shortList
        switch fault {
        case .dead:
          add(
            .directServerUnusable, .pool(pool),
            "cannot pass packets to \(names): the host does not respond on the link", "check its power and its network")
        case .largerMTU:
          add(.directMTUDiffers, .pool(pool), "has a smaller MTU than \(names), and loses large packets", sameMTU)
        case .jumboFrames:
          add(
            .directMTUDiffers, .pool(pool), "has a smaller MTU than \(names), and loses jumbo frames from clients",
            sameMTU, severity: .warning)
        case .unconfirmed(let vip):
          add(
            .directServerSilent, .pool(pool), "cannot confirm the VIP \(vip) on \(names): pings get no response",
            "allow pings from the voters to the VIP and to the server's own address", severity: .warning)
        case .closed(let port):
          add(
            .directServerUnusable, .pool(pool), "cannot pass packets to \(names): port \(port)/udp is closed",
            "start the program on the server")
        case .fails(let question, let stays):
          let outcome: String = stays ? "no server does better, so none is removed" : "other servers get the clients"
          add(.directServerSilent, .pool(pool), "\(question.failure(on: names)): \(outcome)", question.remedy)
        case .mayFail(let question):
          add(.directServerSilent, .pool(pool), question.failure(on: names), question.remedy, severity: .warning)
        }
      }
    }
    if let failure: String = sockets.failure {
      add(
        .directServerSilent, .node(node), "cannot probe the direct servers: \(failure)", "run afloat doctor on \(node)",
        severity: .warning)
    }
    return Array(all.sorted { $0.message < $1.message }.ranked.prefix(Self.maximumConditionCount))
  }
}

extension ProbeQuestion {
  fileprivate func failure(on servers: String) -> String {
    switch self {
    case .neighbour: "cannot reach \(servers)"
    case .echo(let vip, _): "can ping \(servers), but not at \(vip)"
    case .syn(let vip): "cannot connect to \(servers) at \(vip)"
    case .datagram(let vip): "gets no response from \(servers) at \(vip)/udp"
    case .openPort(let vip): "finds \(vip)/udp closed on \(servers)"
    }
  }

  fileprivate var remedy: String {
    let setup: String = "run the commands from afloat direct setup on the server"
    return switch self {
    case .neighbour, .echo: "\(setup), and allow pings to the VIP"
    case .syn: "\(setup), let its program listen at the VIP, and open its firewall"
    case .datagram: "\(setup), and bind its program to the VIP, so that it responds from that address"
    case .openPort: "start the program on the server, and let it listen at the VIP"
    }
  }
}
