// Random histories of one lease on five nodes, while voters change, nodes restart, networks split and clocks differ. The real
// types of the room decide everything; this file is their network, disks and clocks.

import Primitives
import Quorum

struct LeaseHistory: ~Copyable {
  enum Message {
    case prepare(Ballot)
    case answer(Ballot, DocumentAnswer)
    case accept(AcceptedDocument)
    case request(LeaseRequest, AcceptedDocument)
    case grant(boot: UInt64, sentAt: Instant)
    case release(boot: UInt64, covers: Instant)
  }
  struct Packet { var at: Int, to: Int, from: Int, message: Message }

  static let count = 5
  static let steps = 300
  static let lease = LeaseLimits.longest
  /// Sixteen steps are a lease: eight heartbeats.
  static let step = lease / 16
  static let names = (0..<count).map { NodeName("n\($0)")! }

  let faults: QuorumFaults
  var random: SeededRandom
  var time = 0
  var boots: UInt64 = 0
  // Disks.
  var disks: [DocumentAcceptor] = []
  // State that dies with a restart.
  var leases: LeasesOfNodes
  var rounds = [DocumentRound?](repeating: nil, count: count)
  var proposedAt = [Int?](repeating: nil, count: count)
  var wants = [Bool](repeating: false, count: count)
  /// By node: how fast its clock is, in thousandths.
  var rates: [Int64] = []
  /// The voters in each node's configuration, and in the newest one.
  var configured = [[NodeName]](repeating: Array(names[..<3]), count: count)
  var newest = Array(names[..<3])
  var packets: [Packet] = []
  /// Which nodes hear each other: those on the same side.
  var side = 31
  /// In some histories one node has heartbeats, but no channel for documents.
  let cutOff: Int?

  struct Outcome {
    /// Steps with a holder.
    var held = 0
    var documents = 0
    var hadTwo = false
    var steps = 0
  }
  var outcome = Outcome()

  static func run(seed: UInt64, faults: QuorumFaults = []) -> Outcome {
    var history = LeaseHistory(seed: seed, faults: faults)
    history.run()
    return history.outcome
  }

  private init(seed: UInt64, faults: QuorumFaults) {
    self.faults = faults
    cutOff = seed % 4 == 0 ? 0 : nil
    random = SeededRandom(seed: seed)
    let first = AcceptedDocument(
      ballot: Ballot(counter: 1), document: VotersDocument(settled: (0..<3).map(Self.voter)))
    leases = LeasesOfNodes()
    for node in 0..<Self.count {
      disks.append(DocumentAcceptor(promised: first.ballot, accepted: node < 3 ? first : nil))
      rates.append(Int64(random.below(201)) - 100)
      wants[node] = random.chance(4, in: 5)
      leases.append(fresh(node, longestBefore: .zero))
      adopt(node)
    }
  }

  static func voter(_ node: Int) -> Voter { Voter(name: names[node], folder: UInt64(node + 1)) }

  func clock(_ node: Int) -> Instant {
    Instant(nanoseconds: 0) + Self.step * Int64(time) / 1000 * (1000 + rates[node])
  }

  mutating func fresh(_ node: Int, longestBefore: TimeSpan) -> Leases {
    boots += 1
    var leases = Leases(
      boot: boots, ownSlot: node, things: 1, voters: Self.count, longestBefore: longestBefore, now: clock(node),
      faults: faults)
    leases.longest = Self.lease
    return leases
  }

  /// The node counts by what its disk has.
  mutating func adopt(_ node: Int) {
    guard let document = disks[node].accepted else { return }
    let mask = { (list: [Voter]) in list.reduce(UInt64(0)) { $0 | 1 << ($1.folder - 1) } }
    leases[node].adopt(
      document.mark,
      electorate: Electorate(
        old: mask(document.document.old), oldCount: document.document.old.count, new: mask(document.document.new),
        newCount: document.document.new.count))
  }

  mutating func send(_ message: Message, from: Int, to: Int) {
    if from != to {
      guard side >> from & 1 == side >> to & 1, !random.chance(1, in: 10) else { return }
    }
    let delay = from == to ? 0 : [0, 1, 1, 2, 3, 12][Int(random.below(6))]
    packets.append(Packet(at: time + delay, to: to, from: from, message: message))
  }
  mutating func sendAll(_ message: Message, from: Int) {
    for node in 0..<Self.count { send(message, from: from, to: node) }
  }

  private mutating func run() {
    while time < Self.steps, !outcome.hadTwo {
      disturb()
      for node in 0..<Self.count { act(node) }
      deliver()
      let holders = (0..<Self.count).count { leases[$0].isLive(0, boot: clock($0)) }
      outcome.held += min(holders, 1)
      outcome.hadTwo = holders > 1
      time += 1
      outcome.steps = time
    }
  }

  private mutating func disturb() {
    if random.chance(1, in: 20) { side = random.chance(2, in: 3) ? 31 : Int(random.below(32)) }
    if random.chance(1, in: 10) { wants[Int(random.below(5))].toggle() }
    if random.chance(1, in: 20) {
      newest = Array(Self.names.shuffled(using: &random)[..<(random.chance(1, in: 4) ? 4 : 3)])
    }
    for node in 0..<Self.count where random.chance(1, in: 2) { configured[node] = newest }
    for node in 0..<Self.count where random.chance(1, in: 250) {
      rounds[node] = nil
      proposedAt[node] = nil
      leases[node] = fresh(node, longestBefore: Self.lease)
      adopt(node)
    }
    if random.chance(1, in: 20) { begin(Int(random.below(5))) }
  }

  private mutating func begin(_ node: Int) {
    if node == cutOff { return }
    let ballot = disks[node].begin(proposer: UInt64(node + 1))
    rounds[node] = DocumentRound(ballot: ballot, faults: faults)
    let own = answer(of: node)
    rounds[node]?.handle(own)
    for other in 0..<Self.count where other != node { send(.prepare(ballot), from: node, to: other) }
  }

  private func answer(of node: Int) -> DocumentAnswer {
    DocumentAnswer(voter: Self.voter(node), accepted: disks[node].accepted, wanted: configured[node])
  }

  private mutating func act(_ node: Int) {
    let now = clock(node)
    if case .propose(let proposal)? = rounds[node]?.decide(now: now) {
      sendAll(.accept(proposal), from: node)
      proposedAt[node] = time
    }
    // The next round finds out what became of the proposal.
    if let at = proposedAt[node], time == at + 2 {
      proposedAt[node] = nil
      begin(node)
    }
    if leases[node].advance(now: now, boot: now) { tellPromise(node) }
    guard let document = disks[node].accepted else { return }
    if wants[node] {
      _ = leases[node].want(0, thing: 1, length: Self.lease, rank: UInt64(node))
    } else {
      leases[node].letGo(0, now: now)
    }
    guard random.chance(1, in: 2) else { return }
    leases[node].beginHeartbeat(now: now, boot: now)
    if let release = leases[node].takeRelease(0) {
      for other in 0..<Self.count where other != node {
        send(.release(boot: leases[node].boot, covers: release.covers), from: node, to: other)
      }
    }
    guard let entry = leases[node].request(0, now: now, boot: now) else { return }
    let request = LeaseRequest(
      thing: entry.thing, node: node, boot: leases[node].boot, sentAt: leases[node].sentAt, length: entry.length,
      rank: entry.rank, document: document.mark)
    for other in 0..<Self.count where other != node { send(.request(request, document), from: node, to: other) }
  }

  private mutating func tellPromise(_ node: Int) {
    guard let promise = leases[node].voter.promise(of: 1), promise.boot != 0, promise.node != node else { return }
    send(.grant(boot: promise.boot, sentAt: promise.newest), from: node, to: promise.node)
  }

  private mutating func deliver() {
    while let next = packets.firstIndex(where: { $0.at <= time }) {
      let packet = packets.remove(at: next)
      handle(packet.message, at: packet.to, from: packet.from)
    }
  }

  private mutating func handle(_ message: Message, at node: Int, from: Int) {
    let now = clock(node)
    switch message {
    case .prepare(let ballot):
      if node != cutOff, disks[node].prepare(ballot) { send(.answer(ballot, answer(of: node)), from: node, to: from) }
    case .answer(let ballot, let answer):
      if rounds[node]?.ballot == ballot { rounds[node]?.handle(answer) }
    case .accept(let proposal): accept(proposal, node)
    case .request(let request, let document):
      // The agents exchange documents beside the heartbeats, and may be late.
      if document.ballot > disks[node].accepted?.ballot ?? .none, random.chance(1, in: 2) { accept(document, node) }
      switch leases[node].hear(request, index: 0, now: now, boot: now) {
      case .granted: tellPromise(node)
      case .outdated: if let own = disks[node].accepted { send(.accept(own), from: node, to: from) }
      case .waits, .refused: break
      }
    case .grant(let boot, let sentAt):
      if boot == leases[node].boot { _ = leases[node].hearGrant(0, from: from, sentAt: sentAt, boot: now) }
    case .release(let boot, let covers): leases[node].hearRelease(1, boot: boot, covers: covers, now: now)
    }
  }

  private mutating func accept(_ proposal: AcceptedDocument, _ node: Int) {
    let before = disks[node].accepted?.document
    guard node != cutOff, disks[node].accept(proposal) else { return }
    if before != proposal.document { outcome.documents += 1 }
    adopt(node)
  }
}

/// `Leases` cannot be copied, so arrays do not take it.
struct LeasesOfNodes: ~Copyable {
  private let storage = UnsafeMutablePointer<Leases>.allocate(capacity: LeaseHistory.count)
  private var count = 0

  mutating func append(_ leases: consuming Leases) {
    (storage + count).initialize(to: leases)
    count += 1
  }

  subscript(node: Int) -> Leases {
    _read { yield storage[node] }
    _modify { yield &storage[node] }
  }

  deinit {
    storage.deinitialize(count: count)
    storage.deallocate()
  }
}
