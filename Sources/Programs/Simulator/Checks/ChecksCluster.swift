// Real nodes on one or two networks that move in ticks. It carries out their effects and their announcements, and decides nothing.

internal import ClusterNode
internal import Control
internal import Election
internal import Membership
internal import Primitives
internal import Reporting
internal import Wire

struct ChecksCluster: ~Copyable {
  static let ticksPerSecond: Int = 20
  static let digest: UInt64 = 1
  /// The elector's probes for a holder are this many ticks apart.
  private static let searchTicks: Int = 8

  let names: [NodeName]
  /// The clients' VIP comes first.
  let vips: [String]
  var world: ChecksWorld
  private var nodes: NodeStore
  private var effects: EffectBuffer = EffectBuffer()
  private var snapshot: StatusSnapshot = StatusSnapshot()
  private var inboxes: [[[UInt8]]]
  private var announcements: [(vip: VIPIndex, sender: Int)] = []
  private var searchers: Set<Int> = []
  private var tick: Int = 0
  private(set) var now: Instant = Instant(nanoseconds: 1_000_000_000)
  /// The router sends the clients there.
  private(set) var target: Int?
  private(set) var log: [String] = []

  init(_ story: ChecksStory, random: inout SeededRandom) {
    world = ChecksWorld(story: story)
    names = (1...story.memberCount).compactMap { NodeName("n\($0)") }
    vips = story.isGroup ? ["web", "inner"] : ["web"]
    inboxes = Array(repeating: [], count: story.memberCount)
    nodes = NodeStore(capacity: story.memberCount)
    for host in names.indices { nodes.append(boot(host, random: &random)) }
  }

  private func boot(_ host: Int, random: inout SeededRandom) -> NodeStore.Node {
    let isGroup: Bool = world.story.isGroup
    var configuration: ClusterConfiguration = ClusterConfiguration(
      clusterName: "sim", node: names[host], heartbeat: .milliseconds(100), members: names.map { .init(name: $0) },
      vips: vips.map {
        .init(
          name: $0, prefer: names, isGated: true, keepsConnections: true, hasOwnLink: isGroup && $0 == "web",
          group: isGroup ? "both" : nil)
      })
    configuration.digest = Self.digest
    return NodeStore.Node(
      configuration: configuration, authenticator: SimulatedAuthenticator(key: 1),
      bootID: BootID(high: random.next(), low: 1), randomSeed: random.next(), now: now)
  }

  mutating func restart(_ host: Int, random: inout SeededRandom) {
    note("n\(host + 1) boots")
    let node: NodeStore.Node = boot(host, random: &random)
    nodes[host] = node
    inboxes[host] = []
    if target == host { target = nil }
  }

  mutating func note(_ text: String) { log.append("\(now.nanoseconds / 1_000_000) ms  \(text)") }

  /// These members respond to ARP requests for the VIP.
  func responders(for vip: Int = 0) -> [Int] {
    names.indices.filter { reaches($0, VIPIndex(vip)) && nodes[$0].answers(for: VIPIndex(vip)) }
  }

  private func reaches(_ host: Int, _ vip: VIPIndex) -> Bool {
    world.passesFrames(host, onSecond: world.story.isGroup && vip.value == 0)
  }

  /// A second holder draws the clients whenever it responds to the router, or defends its address.
  mutating func letRivalRespond() {
    if let rival: Int = responders().first(where: { $0 != target }) { announce(VIPIndex(0), by: rival) }
  }

  /// As this host's elector reports it.
  mutating func status(of host: Int) -> ElectorStatus {
    nodes[host].snapshot(into: &snapshot, now: now)
    if snapshot.looksForHolders { searchers.insert(host) } else { searchers.remove(host) }
    return snapshot.status(members: names.indices.map { nodes[host].memberName(MemberIndex($0)) }, vips: vips)
  }

  mutating func command(_ host: Int, _ command: Command) {
    nodes[host].handle(command, now: now, effects: &effects)
    carryOut(host)
  }

  mutating func advance() {
    (now, tick) = (now + .milliseconds(Int64(1_000 / Self.ticksPerSecond)), tick + 1)
    for (host, inbox) in exchange(&inboxes, with: Array(repeating: [], count: names.count)).enumerated()
    where !world.has(.powerCut, host) {
      for datagram in inbox {
        datagram.withUnsafeBytes { nodes[host].receive($0, receivedAt: now, now: now, effects: &effects) }
      }
      nodes[host].advance(now: now, effects: &effects)
      carryOut(host)
    }
    for (vip, sender) in exchange(&announcements, with: []) {
      for host in responders(for: vip.value) where host != sender { command(host, .announcedElsewhere(vip)) }
    }
    for host in tick.isMultiple(of: Self.searchTicks) ? searchers.sorted() : [] {
      for vip in vips.indices where reaches(host, VIPIndex(vip)) && responders(for: vip).contains(where: { $0 != host })
      {
        command(host, .answeredElsewhere(VIPIndex(vip)))
      }
    }
  }

  private mutating func announce(_ vip: VIPIndex, by host: Int) {
    guard reaches(host, vip) else { return }
    announcements.append((vip, host))
    if vip.value == 0 { target = host }
  }

  private mutating func carryOut(_ host: Int) {
    var responses: [Command] = []
    for position in 0..<effects.count {
      switch effects[position] {
      case .send: send(host)
      case .acquire(let vip, let cause):
        note("n\(host + 1) takes \(vips[vip.value]): \(cause)")
        responses.append(.addressResult(vip, ok: true))
      case .release(let vip, let cause):
        note("n\(host + 1) releases \(vips[vip.value]): \(cause)")
        responses.append(.addressRemoved(vip))
      case .announce(let vip): announce(vip, by: host)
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
    for other in names.indices where other != host && world.passesHeartbeats(from: host, to: other) {
      inboxes[other].append(datagram)
    }
  }
}
