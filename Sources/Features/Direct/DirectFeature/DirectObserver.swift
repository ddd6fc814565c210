// Looks for faults that the health checks miss: sends the servers' probes, and compares this voter with the others.

internal import APIModel
internal import AgentKit
internal import Control
internal import Direct
internal import Kernel
internal import Primitives
internal import Wire

struct DirectObserver {
  private final class Socket: Sendable {
    let packets: PacketSocket

    init() throws(SystemError) { packets = try PacketSocket() }
  }

  /// Of each socket; further frames wait for the next step.
  private static let maximumReadCount = 512
  /// Further conditions are left out, so that all fit a frame of the agents' channel.
  private static let maximumConditionCount = 32
  /// A step waits through these pauses for responses. Most come sooner, so their sockets close within the step.
  private static let pauses = [250, 750, 1_500, 2_500].map { TimeSpan.nanoseconds($0 * 1_000) }

  private let frames = ProbeFrames(token: .random(in: 1 ... .max))
  /// An open socket slows down every incoming packet of its EtherType, whatever its filter says.
  private var sockets: [ProbeFrames.Kind: Socket] = [:]
  private var failure: String?
  private var links: [ProbeLink] = []
  private var mtus: [String: Int] = [:]
  private var probes = ServerProbes()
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
    mtus = vips.filter(\.usesARP).reduce(into: [:]) { mtus, vip in
      mtus[vip.name] = all.first { $0.name == vip.interface }?.mtu
    }
  }

  /// Returns the servers that leave the tables.
  mutating func probe(
    _ listeners: [DirectListener], pools: [PoolConfiguration], layout: DirectLayout, states: SettledPools, now: Instant
  ) -> [DirectTable.Key: Set<ServerID>] {
    receive()
    let due = probes.advance(listeners, layout: layout, states: states, links: links, now: now)
    if !due.isEmpty { send(due) }
    // ARP is rare, so its socket stays. Each close blocks for about 10 ms, so the busiest EtherType goes first.
    let kept = listeners.isEmpty ? [] : probes.awaited.union([.arp])
    for kind in ProbeFrames.Kind.allCases where !kept.contains(kind) { sockets[kind] = nil }
    verdict = ProbeVerdict(probes, listeners, pools: pools, layout: layout, states: states)
    return verdict.excluded
  }

  private mutating func send(_ due: [ServerProbes.Probe]) {
    let built = due.map { ($0, $0.frames(by: frames)) }
    do throws(SystemError) {
      for kind in due.map(\.kind) where sockets[kind] == nil {
        let (socket, filter) = (try Socket(), frames.filter(for: kind))
        try socket.packets.watch(etherType: filter.etherType, fields: filter.fields)
        sockets[kind] = socket
      }
      failure = nil
    } catch {
      (sockets, failure) = ([:], "\(error)")
      return
    }
    for (probe, parts) in built {
      guard let socket = sockets[probe.kind] else { continue }
      // A link that cannot send loses the control questions too.
      for frame in parts { frame.withUnsafeBytes { _ = try? socket.packets.send($0, interface: probe.link.index) } }
    }
    for pause in Self.pauses where probes.lacksResponses {
      Threads.sleep(pause)
      receive()
    }
  }

  private mutating func receive() {
    var buffer = [UInt8](repeating: 0, count: ProbeResponse.readByteCount)
    for socket in sockets.values {
      for _ in 0..<Self.maximumReadCount {
        guard let (count, link) = buffer.withUnsafeMutableBytes({ socket.packets.receive($0) }) else { break }
        if let response = ProbeResponse(frame: buffer.prefix(count)) { probes.receive(response, on: link) }
      }
    }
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
    ) { all.append(Condition(severity, code, subject, "\(node) \(message)", remedy: remedy, nodes: [node])) }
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
        case .unconfirmed(let vip):
          add(
            .directServerSilent, .pool(pool), "cannot confirm the VIP \(vip) on \(names): pings get no response",
            "allow pings from the voters to the VIP and to the server's own address", severity: .warning)
        case .lacks(let vip), .mayLack(let vip):
          add(
            .directServerSilent, .pool(pool), "can ping \(names), but not at \(vip): the VIP may be missing there",
            "run the commands from afloat direct setup on the server, and allow pings to the VIP",
            severity: fault == .lacks(vip) ? .degraded : .warning)
        }
      }
    }
    if let failure {
      add(
        .directServerSilent, .node(node), "cannot probe the direct servers: \(failure)", "run afloat doctor on \(node)",
        severity: .warning)
    }
    return Array(all.sorted { $0.message < $1.message }.ranked.prefix(Self.maximumConditionCount))
  }
}
