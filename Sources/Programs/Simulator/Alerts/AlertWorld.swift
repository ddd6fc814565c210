// Alert desks on a simulated network with one receiver. Tests and `AlertSimulation` set the truth, and read the inbox.

package import Alerts
package import Primitives

package struct AlertWorld {
  package struct Node {
    package let name: NodeName
    package var isUp = true
    package var isFrozen = false
    /// False for a file without `alerts:`.
    package var hasAlerts = true
    package var reachesReceiver = true
    /// Nodes of different sides hear nothing of each other.
    package var side = 0
    /// Problems that only this node sees.
    package var ownFacts: [Fact] = []
    package fileprivate(set) var desk: AlertDesk?
    fileprivate var disk: [AlertRecord] = []
    fileprivate var delivery: (notice: Notice, ends: Int)?
    fileprivate var clockError: Int64
    fileprivate let phase: Int

    fileprivate var runs: Bool { isUp && !isFrozen }
  }

  package static let receiver = "receiver"
  private static let ticksPerSecond = 10
  private static let ticksPerStep = 5

  package var nodes: [Node]
  /// All nodes see these.
  package var facts: [Fact] = []
  /// The channel between these pairs is down, while their heartbeats pass.
  package var brokenLinks: Set<Set<Int>> = []
  package var lossPercent: UInt64 = 0
  package var receiverWorks = true
  /// It comes with each refusal.
  package var advice: RetryAdvice?
  package var kinds: [AlertKind] = AlertKind.allCases
  package var hasDailyQuota: Bool = false
  /// The receiver takes this many events of a message, and refuses the rest.
  package var eventLimit = Int.max
  /// The next sender dies at the end of its delivery. True: the receiver has taken the message by then.
  package var killsSender: Bool?
  package var inbox: [(sender: Int, notice: Notice)] = []
  package private(set) var attempts = 0
  private var random: SeededRandom
  private var tick = 0
  private let epoch: Int64 = 1_800_000_000_000_000_000
  private var inTransit: [(message: AlertMessage, from: Int, to: Int)] = []

  package init(nodeCount: Int, seed: UInt64 = 1) {
    var random = SeededRandom(seed: seed)
    nodes = (1...nodeCount).map {
      Node(
        name: NodeName("n\($0)")!, clockError: Int64(random.below(3_000_000_000)),
        phase: Int(random.below(UInt64(Self.ticksPerStep))))
    }
    self.random = random
  }

  package static func down(_ server: String) -> Fact {
    Fact(.serverDown, server, text: "server \(server) is down", recovery: "server \(server) is up")
  }

  package var events: [AlertEvent] { inbox.flatMap(\.notice.events) }

  /// Pauses all nodes, which is cheaper than simulating a long calm, and lets them meet again.
  package mutating func skip(seconds: Int) {
    tick += seconds * Self.ticksPerSecond
    run(seconds: 5)
  }

  package mutating func stepClock(of index: Int, seconds: Int64) { nodes[index].clockError += seconds * 1_000_000_000 }

  package mutating func run(seconds: Int) {
    for _ in 0..<(seconds * Self.ticksPerSecond) {
      tick += 1
      for (message, from, to) in exchange(&inTransit, with: []) where nodes[to].runs {
        let (link, now) = (nodes[from].name, time(to).instant)
        carryOut(nodes[to].desk?.receive(message, from: link, now: now), of: to)
      }
      for index in nodes.indices { advance(index) }
    }
  }

  private func time(_ index: Int) -> AlertTime {
    let elapsed = Int64(tick) * 1_000_000_000 / Int64(Self.ticksPerSecond)
    return AlertTime(Instant(nanoseconds: elapsed), unixNanoseconds: epoch + elapsed + nodes[index].clockError)
  }

  private mutating func advance(_ index: Int) {
    guard nodes[index].isUp, nodes[index].hasAlerts else {
      if let desk = nodes[index].desk.take() { nodes[index].disk = desk.records }
      nodes[index].delivery = nil
      return
    }
    if nodes[index].isFrozen { return }
    let now = time(index)
    if nodes[index].desk == nil {
      nodes[index].desk = AlertDesk(node: nodes[index].name, stored: nodes[index].disk, now: now.instant)
    }
    if let delivery = nodes[index].delivery, tick >= delivery.ends { return end(delivery.notice, of: index) }
    guard tick % Self.ticksPerStep == nodes[index].phase else { return }
    let seen = observation(of: nodes[index])
    nodes[index].desk?.configure([Self.receiver: kinds], withQuota: hasDailyQuota ? [Self.receiver] : [])
    carryOut(nodes[index].desk?.step(seen, now: now), of: index)
  }

  private func observation(of node: Node) -> AlertDesk.Observation {
    let heard = nodes.filter { $0.runs && $0.side == node.side }.map(\.name)
    let gone = nodes.filter { !heard.contains($0.name) }.map {
      Fact(.memberGone, $0.name.text, text: "\($0.name) is gone", recovery: "\($0.name) is back")
    }
    let vip = Fact.held(.vipMoved, "web", by: heard[0].text, cause: "")
    return .init(
      facts + node.ownFacts + gone + [vip], heard: Set(heard).subtracting([node.name]), memberCount: nodes.count)
  }

  private mutating func end(_ notice: Notice, of index: Int) {
    nodes[index].delivery = nil
    let taken = notice.limited(to: eventLimit)
    let (accepted, fault): (Set<String>, String?) = (Set(taken.events.map(\.id)), taken == notice ? nil : "throttled")
    inbox += killsSender == false ? [] : [(index, taken)]
    let now = time(index)
    guard killsSender.take() == nil else { return nodes[index].isUp = false }
    carryOut(nodes[index].desk?.finish(Self.receiver, accepted: accepted, fault: fault, now: now), of: index)
  }

  private mutating func carryOut(_ effects: [AlertDesk.Effect]?, of index: Int) {
    var isRefused = false
    for effect in effects ?? [] {
      switch effect {
      case .deliver(let notice, _):
        attempts += 1
        isRefused = !receiverWorks || !nodes[index].reachesReceiver
        if !isRefused { nodes[index].delivery = (notice, tick + 1 + Int(random.below(30))) }
      case .withdraw: isRefused = random.chance(1, in: 2) && nodes[index].delivery.take() != nil
      case .send(let message, let target):
        for other in nodes.indices where other != index && nodes[other].name == target ?? nodes[other].name {
          let isLinked = nodes[other].side == nodes[index].side && !brokenLinks.contains([index, other])
          if isLinked, !random.chance(lossPercent, in: 100) { inTransit.append((message, index, other)) }
        }
      }
    }
    let now = time(index)
    if isRefused {
      carryOut(
        nodes[index].desk?.finish(Self.receiver, accepted: [], fault: "refused", advice: advice, now: now), of: index)
    }
  }
}
