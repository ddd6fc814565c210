// Looks for faults that the health checks miss: sends the servers' probes, and compares this voter with the others.

internal import APIModel
internal import AgentKit
internal import Control
internal import Direct
internal import Kernel
internal import Primitives

struct DirectObserver {
  private final class Socket: Sendable {
    let packets: PacketSocket

    init() throws(SystemError) { packets = try PacketSocket() }
  }

  /// Of each socket; further frames wait for the next step.
  private static let maximumReadCount = 512
  /// Further conditions are left out, so that all fit a frame of the agents' channel.
  private static let maximumConditionCount = 32
  /// It is reserved for experiments.
  private static let unusedEtherType: UInt16 = 0x88b6

  private let frames = ProbeFrames(token: .random(in: 1 ... .max))
  /// Empty until a server needs probes.
  private var sockets: [Socket] = []
  private var isListening = false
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
    var buffer = [UInt8](repeating: 0, count: ProbeFrames.readByteCount)
    for socket in sockets {
      for _ in 0..<Self.maximumReadCount {
        guard let (count, link) = buffer.withUnsafeMutableBytes({ socket.packets.receive($0) }) else { break }
        if let response = ProbeFrames.response(in: buffer.prefix(count)) { probes.receive(response, on: link) }
      }
    }
    let due = probes.advance(listeners, layout: layout, states: states, links: links, now: now)
    if listeners.isEmpty { (sockets, isListening) = ([], false) } else { listen(probes.awaitsResponses) }
    if let socket = sockets.first {
      for probe in due {
        // A link that cannot send loses the control questions too.
        for frame in frames.frames(of: probe) {
          frame.withUnsafeBytes { _ = try? socket.packets.send($0, interface: probe.link.index) }
        }
      }
    }
    verdict = ProbeVerdict(probes, listeners, pools: pools, layout: layout, states: states)
    return verdict.excluded
  }

  /// A listening socket slows down every incoming packet of its EtherType, whatever its filter says.
  private mutating func listen(_ listens: Bool) {
    guard listens != isListening else { return }
    do {
      if sockets.isEmpty { sockets = try frames.filters.map { _ in try Socket() } }
      for (socket, filter) in zip(sockets, frames.filters) {
        try socket.packets.watch(etherType: listens ? filter.etherType : Self.unusedEtherType, fields: filter.fields)
      }
      (isListening, failure) = (listens, nil)
    } catch { (sockets, isListening, failure) = ([], false, "\(error)") }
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
