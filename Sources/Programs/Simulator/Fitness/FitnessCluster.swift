// Real nodes with one VIP, on a network that moves in ticks. It carries out their effects, and decides nothing.

internal import ClusterNode
internal import Control
internal import Election
internal import Fitness
internal import Membership
internal import Primitives
internal import Quorum
internal import Reporting
internal import Succession
internal import Wire

struct FitnessCluster: ~Copyable {
  static let tick: TimeSpan = .milliseconds(25)
  private static let lease: TimeSpan = .milliseconds(600)

  let count: Int
  let names: [NodeName]
  private let vip: ClusterConfiguration.VIP
  var planted: PlacementFault?
  private var nodes: NodeStore
  private var effects: EffectBuffer = EffectBuffer()
  private var inboxes: [[[UInt8]]]
  private(set) var now: Instant = Instant(nanoseconds: 1_000_000_000)
  var deaf: Set<Int> = []
  var mute: Set<Int> = []
  /// Their firewalls drop arriving heartbeats.
  var filtered: Set<Int> = []
  /// Each has a sender and a receiver.
  var cuts: Set<[Int]> = []
  /// Switched off until `restart`.
  var off: Set<Int> = []
  /// The hosts that have taken the VIP, in order.
  private(set) var takers: [Int] = []
  var gainCount: Int { takers.count }
  /// The clients' packets go there.
  private(set) var lastAnnouncer: Int?
  private(set) var log: [String] = []

  init(count: Int, failback: FailbackRule, needsLease: Bool = false, random: inout SeededRandom) {
    self.count = count
    inboxes = Array(repeating: [], count: count)
    nodes = NodeStore(capacity: count)
    names = Self.memberNames(count: count)
    vip = .init(
      name: "web", prefer: names.shuffled(using: &random), failback: failback, isConditional: true, isGated: true,
      keepsConnections: random.chance(1, in: 2) && !needsLease, lease: needsLease ? Self.lease : nil, addresses: 1)
    for host in 0..<count {
      nodes.append(boot(host, random: &random))
      tellVoters(host)
    }
  }

  static func memberNames(count: Int) -> [NodeName] { (1...count).compactMap { NodeName("n\($0)") } }

  var needsLease: Bool { vip.lease != nil }
  var responders: [Int] { (0..<count).filter { !off.contains($0) && nodes[$0].answers(for: VIPIndex(0)) } }

  /// As this host's elector reports them.
  func report(of host: Int) -> (status: ElectorStatus, links: [LinkStatus]) {
    var snapshot: StatusSnapshot = StatusSnapshot()
    nodes[host].snapshot(into: &snapshot, now: now)
    let slots: [NodeName?] = (0..<count).map { nodes[host].memberName(MemberIndex($0)) }
    return (snapshot.status(members: slots, vips: [vip.name]), snapshot.linkStatuses(slots))
  }

  /// As this host's agent publishes it.
  func placement(at host: Int) -> Placement {
    var (status, links): (ElectorStatus, [LinkStatus]) = report(of: host)
    planted?.distort(&status, &links)
    let configured: VIPConfiguration = VIPConfiguration(
      name: vip.name, addresses: [], interface: "eth0", prefer: vip.prefer, failback: .never, announce: vip.announce,
      lease: vip.lease)
    return status.placement(
      of: configured, at: names[host], among: names.map { MemberConfiguration(name: $0, addresses: [], role: .voter) },
      links: links, drained: [])
  }

  private func configuration(of host: Int, hasOtherAddresses: Bool = false) -> ClusterConfiguration {
    var own: ClusterConfiguration.VIP = vip
    if hasOtherAddresses { own.addresses += 1 }
    return ClusterConfiguration(
      clusterName: "sim", node: names[host], heartbeat: .milliseconds(100), members: names.map { .init(name: $0) },
      vips: [own])
  }

  private func boot(_ host: Int, random: inout SeededRandom) -> NodeStore.Node {
    NodeStore.Node(
      configuration: configuration(of: host), authenticator: SimulatedAuthenticator(key: 1),
      bootID: BootID(high: random.next(), low: 1), randomSeed: random.next(), now: now)
  }

  private mutating func tellVoters(_ host: Int) {
    guard needsLease else { return }
    let voters: [Voter] = names.enumerated().map { Voter(name: $1, folder: UInt64($0 + 1)) }
    let accepted: AcceptedDocument = .init(ballot: Ballot(counter: 1), document: VotersDocument(settled: voters))
    nodes[host].adopt(
      VoterStanding(folder: voters[host].folder, longest: Self.lease, accepted: accepted), now: now, effects: &effects)
    carryOut(host)
  }

  mutating func restart(_ host: Int, random: inout SeededRandom) {
    note("n\(host + 1) starts")
    let node: NodeStore.Node = boot(host, random: &random)
    nodes[host] = node
    off.remove(host)
    tellVoters(host)
  }

  mutating func reload(_ host: Int, hasOtherAddresses: Bool) {
    let next: ClusterConfiguration = configuration(of: host, hasOtherAddresses: hasOtherAddresses)
    nodes[host].reconfigure(next, authenticator: SimulatedAuthenticator(key: 1), now: now, effects: &effects)
    carryOut(host)
  }

  mutating func move(from holder: Int, to target: Int) {
    note("an operator moves the VIP to n\(target + 1)")
    if let member: MemberIndex = nodes[holder].memberIndex(names[target]) {
      command(holder, .move(VIPIndex(0), to: member))
    }
  }

  mutating func note(_ text: String) { log.append("\(now.nanoseconds / 1_000_000) ms  \(text)") }

  mutating func command(_ host: Int, _ command: Command) {
    nodes[host].handle(command, now: now, effects: &effects)
    carryOut(host)
  }

  mutating func advance() {
    now = now + Self.tick
    for (host, inbox) in exchange(&inboxes, with: Array(repeating: [], count: count)).enumerated()
    where !off.contains(host) {
      for datagram in inbox {
        datagram.withUnsafeBytes { nodes[host].receive($0, receivedAt: now, now: now, effects: &effects) }
      }
      nodes[host].advance(now: now, effects: &effects)
      carryOut(host)
    }
  }

  private mutating func carryOut(_ host: Int) {
    var responses: [Command] = []
    for position in 0..<effects.count {
      switch effects[position] {
      case .send: send(host)
      case .acquire(let vip, let cause):
        takers.append(host)
        note("n\(host + 1) takes the VIP: \(cause)")
        responses.append(.addressResult(vip, ok: true))
      case .release(let vip, let cause):
        note("n\(host + 1) releases the VIP: \(cause)")
        responses.append(.addressRemoved(vip))
      case .announce: if !mute.contains(host) { lastAnnouncer = host }
      default: break
      }
    }
    effects.removeAll()
    for response in responses { command(host, response) }
  }

  private mutating func send(_ host: Int) {
    var datagram: [UInt8] = [UInt8](repeating: 0, count: DatagramLayout.maximumByteCount)
    let length: Int = datagram.withUnsafeMutableBytes { nodes[host].encodeDatagram(into: $0, now: now) }
    datagram.removeSubrange(length...)
    for other in 0..<count
    where other != host && !mute.contains(host) && !deaf.contains(other) && !filtered.contains(other)
      && !cuts.contains([host, other])
    {
      inboxes[other].append(datagram)
    }
  }
}
