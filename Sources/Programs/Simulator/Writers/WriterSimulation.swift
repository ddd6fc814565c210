// A pool with `balance: one` under crashes, stalls, partitions, lost disks, drifting clocks, failing servers and operators' moves.
// Every third seed has only faults that must not replace the writer. In half of the others, one voter is a witness of little use.
// Larger clusters change their voters one at a time. A pair may have two writers, but only after a stall or a partition.

internal import Primitives
package import Services

package struct WriterSimulation {
  private static let faultsBegin: Int64 = 4_000
  private static let faultsEnd: Int64 = 16_000
  /// The longest fault, a voter's promise and the checks have ended by then.
  private static let calm: Int64 = 26_000
  private static let end: Int64 = 28_000
  private static let servers: [String] = ["a", "b", "c"]

  private struct Order {
    var record: WriterRecord
    var until: Instant
  }

  private struct Member {
    let name: NodeName
    /// Nanoseconds of its clock in a true millisecond.
    let rate: Int64
    /// As its file lists them.
    var voters: [NodeName] = []
    /// In a pair: its view of the VIP's holder, while both reach each other.
    var holder: Int = 0
    var node: WriterNode?
    var life: UInt64 = 0
    var disk: WriterRecord?
    var serial: UInt64 = 0
    var order: Order?
    /// Of the last order that the agent has sent.
    var orderedUntil: Instant?
    var verdicts: [WriterVerdict] = []
    /// It alone cannot reach this server until then.
    var blind: (server: Int, until: Int64) = (0, 0)
    var stalledUntil: Int64 = 0
    /// Orders, writes and each link keep their sequence.
    var lastOrder: Int64 = 0
    var lastWrite: Int64 = 0
    var lastMessage: [Int64]
  }

  private enum Witness: CaseIterable { case withoutBalancer, withoutChecks, blind }

  private enum Step {
    case start, fault
    case file(voters: [NodeName])
    case holder(Int)
    case event(WriterNode.Event)
    case order(Order?, serial: UInt64)
    case taken(serial: UInt64)
    case write(WriterRecord)
  }

  package private(set) var violation: String?
  package private(set) var log: [String] = []
  /// The changes of the server that clients reach.
  package private(set) var changeCount: Int = 0
  private let seed: UInt64
  private let fault: WriterNode.Fault?
  private var random: SeededRandom
  private var members: [Member] = []
  private var firstVoterCount: Int = 0
  /// The last change of the voters has reached every file by then, and earlier leases have ended.
  private var votersSettleAt: Int64 = 0
  /// Until then, a pair may have two writers.
  private var splitUntil: Int64 = 0
  private var vipMovedAt: Int64 = 0
  private var downUntil: [Int64] = [0, 0, 0]
  /// By sender and receiver. A cut link delivers late, or never.
  private var cutUntil: [[Int64]] = []
  /// The latest first.
  private var steps: [(at: Int64, member: Int, life: UInt64, step: Step)] = []
  private var time: Int64 = 0
  private var forwarded: WriterRecord?
  private var isMild: Bool { seed % 3 == 0 }
  private var isPair: Bool { members.count == 2 }

  private func witness(_ index: Int) -> Witness? {
    seed % 3 == 1 && !isPair && index == firstVoterCount - 1 ? Witness.allCases[Int(seed / 3 % 3)] : nil
  }

  package init(seed: UInt64, fault: WriterNode.Fault? = nil) {
    (self.seed, self.fault, random) = (seed, fault, SeededRandom(seed: seed))
    let (count, voterCount): (Int, Int) = [(2, 2), (3, 3), (3, 3), (4, 3), (5, 4), (5, 5)][Int(draw(6))]
    for index in 0..<count {
      guard let name: NodeName = NodeName("n\(index + 1)") else { preconditionFailure("these names are valid") }
      members.append(Member(name: name, rate: 900_000 + draw(200_001), lastMessage: Array(repeating: 0, count: count)))
      plan(.start, for: index, at: draw(300))
    }
    firstVoterCount = voterCount
    let voters: [NodeName] = members.prefix(voterCount).map(\.name)
    for index in members.indices { members[index].voters = voters }
    cutUntil = Array(repeating: Array(repeating: 0, count: count), count: count)
    plan(.fault, for: 0, at: Self.faultsBegin)
    while violation == nil, let next = steps.popLast(), next.at <= Self.end {
      time = next.at
      take(next.step, next.member, life: next.life)
    }
    for index in members.indices where liveOrder(of: index) == nil && witness(index) != .withoutBalancer {
      fail("\(members[index].name) has no writer in the end")
    }
  }

  private mutating func take(_ step: Step, _ index: Int, life: UInt64) {
    switch step {
    case .fault: inject()
    case .start: start(index)
    case .file(let voters):
      members[index].voters = voters
      plan(.event(.viewChanged), for: index, at: time)
    case .holder(let holder):
      members[index].holder = holder
      plan(.event(.viewChanged), for: index, at: time)
    case _ where life != members[index].life || members[index].node == nil: break
    case .order(let order, let serial):
      members[index].order = order
      check(index)
      plan(.taken(serial: serial), for: index, at: time + draw(3))
    case .write(let record):
      members[index].disk = record
      plan(.event(.stored(record.term)), for: index, at: time)
    case _ where time < members[index].stalledUntil: plan(step, for: index, at: members[index].stalledUntil)
    case .taken(let serial): if serial == members[index].serial { handle(.fenced, index) }
    case .event(.tick):
      runChecks(index)
      handle(.tick, index)
      plan(step, for: index, at: time + WriterNode.interval.milliseconds + draw(10))
    case .event(let event): handle(event, index)
    }
  }

  private mutating func start(_ index: Int) {
    members[index].life += 1
    members[index].verdicts = Self.servers.map { _ in .unknown }
    members[index].node = WriterNode(
      me: members[index].name, members: members.map(\.name), stored: members[index].disk, life: members[index].life,
      now: clock(index), fault: fault)
    sendOrder(index, isNew: true)
    plan(.event(.tick), for: index, at: time)
  }

  private mutating func runChecks(_ index: Int) {
    guard witness(index) != .withoutChecks else { return }
    for server in Self.servers.indices where draw(2) == 0 || time > Self.calm - 4_000 {
      let isBlind: Bool = members[index].blind.server == server && time < members[index].blind.until
      members[index].verdicts[server] = isBlind || witness(index) == .blind || time < downUntil[server] ? .down : .up
    }
  }

  private mutating func handle(_ event: WriterNode.Event, _ index: Int) {
    let servers: [WriterChoice.Server] = zip(Self.servers, members[index].verdicts).map {
      WriterChoice.Server(address: $0, name: $0, verdict: $1)
    }
    let now: Instant = clock(index)
    let voters: [NodeName] = members[index].voters
    let view = WriterNode.View(
      granters: granters(of: index), voters: voters, servers: witness(index) == .withoutBalancer ? nil : servers,
      unixMilliseconds: now.nanoseconds / 1_000_000)
    let effects: [WriterNode.Effect] = members[index].node?.handle(event, view, now: now) ?? []
    if effects.contains(.fence) || members[index].node?.leaseEnd(view.granters) != members[index].orderedUntil {
      sendOrder(index, isNew: effects.contains(.fence))
    }
    for case .store(let record) in effects {
      note("\(members[index].name) has \(record.server) in term \(record.term): \(record.cause)")
      members[index].lastWrite = max(members[index].lastWrite, time + lag(usual: 10))
      plan(.write(record), for: index, at: members[index].lastWrite)
      plan(.event(.stored(record.term)), for: index, at: time + WriterNode.storeTimeout.milliseconds)
    }
    guard effects.contains(.send), let node: WriterNode = members[index].node else { return }
    for peer in members.indices where peer != index && (time >= cutUntil[index][peer] || draw(2) == 0) {
      guard voters.contains(node.me) || voters.contains(members[peer].name) else { continue }
      let arrival: Int64 = max(members[index].lastMessage[peer], max(time, cutUntil[index][peer]) + draw(4))
      members[index].lastMessage[peer] = arrival
      plan(.event(.report(node.report(for: members[peer].name), from: node.me)), for: peer, at: arrival)
    }
  }

  /// In a pair, a member that misses the other one takes the VIP.
  private func granters(of index: Int) -> VoterLists {
    guard isPair else { return VoterLists(members[index].voters) }
    let other: Int = 1 - index
    let isAlone: Bool = members[other].node == nil || time < max(members[other].stalledUntil, cutUntil[other][index])
    return VoterLists([members[isAlone ? index : members[index].holder].name])
  }

  private mutating func sendOrder(_ index: Int, isNew: Bool) {
    if isNew { members[index].serial += 1 }
    let end: Instant? = members[index].node?.leaseEnd(granters(of: index))
    let until: Instant = end ?? Instant(nanoseconds: 0)
    members[index].orderedUntil = end
    members[index].lastOrder = max(members[index].lastOrder, time + lag(usual: 3))
    let order: Order? = members[index].node?.record.map { Order(record: $0, until: until) }
    plan(.order(order, serial: members[index].serial), for: index, at: members[index].lastOrder)
  }

  // MARK: Faults

  private mutating func inject() {
    let (index, other): (Int, Int) = (Int(draw(members.count)), Int(draw(members.count)))
    let (server, until): (Int, Int64) = (Int(draw(Self.servers.count)), time + (draw(2) == 0 ? draw(300) : draw(4_000)))
    let name: NodeName = members[index].name
    switch draw(isMild ? 6 : 11) {
    // Half of the pairs keep hearing each other, so they must never have two writers.
    case 1...3 where isPair && seed / 6 % 2 == 0, 4 where isPair && isMild, 5 where isPair: moveVIP(to: index)
    case 0 where members[index].node == nil: break
    case 0:
      let losesDisk: Bool = !isMild && draw(8) == 0
      note("\(name) crashes until \(until)\(losesDisk ? ", and loses its disk" : "")")
      (members[index].node, members[index].order) = (nil, nil)
      if losesDisk { members[index].disk = nil }
      plan(.start, for: index, at: until)
    case 1:
      note("the agent of \(name) stalls until \(until)")
      members[index].stalledUntil = max(members[index].stalledUntil, until)
      split(until: until)
    case 2, 3:
      let peers: [Int] = draw(2) == 0 ? [other] : Array(members.indices)
      note("\(name) is cut off from \(peers.map { members[$0].name }) until \(until)")
      for peer in peers { (cutUntil[index][peer], cutUntil[peer][index]) = (until, until) }
      split(until: until)
    case 4:
      let blind: Int = isMild ? 0 : index
      note("\(members[blind].name) cannot reach \(Self.servers[server]) until \(until)")
      members[blind].blind = (server, until)
    case 5: changeVote(of: index)
    case 6, 7:
      note("\(Self.servers[server]) is down until \(until)")
      downUntil[server] = until
    default:
      note("an operator on \(name) moves the writer to \(Self.servers[server])")
      plan(.event(.move(to: Self.servers[server])), for: index, at: time)
    }
    if time < Self.faultsEnd { plan(.fault, for: 0, at: time + draw(seed % 2 == 0 ? 500 : 1_500)) }
  }

  /// The leases from the time apart outlast it.
  private mutating func split(until: Int64) {
    if isPair { splitUntil = max(splitUntil, until + WriterNode.promise.milliseconds) }
  }

  /// Each member learns of it at another moment.
  private mutating func moveVIP(to holder: Int) {
    note("the VIP moves to \(members[holder].name)")
    let moment: Int64 = max(time, vipMovedAt) + 1
    vipMovedAt = moment + 100
    for index in members.indices { plan(.holder(holder), for: index, at: moment + draw(100)) }
  }

  /// The member becomes a voter, or ceases to be one. The members get the new file up to 4 s apart.
  private mutating func changeVote(of index: Int) {
    let (name, before): (NodeName, [NodeName]) = (members[index].name, members[index].voters)
    let voters: [NodeName] = before.contains(name) ? before.filter { $0 != name } : before + [name]
    guard voters.count >= 3, time >= votersSettleAt else { return }
    note("the voters become \(voters)")
    for member in members.indices {
      let moment: Int64 = time + draw(4_000)
      plan(.file(voters: voters), for: member, at: moment)
      votersSettleAt = max(votersSettleAt, moment + WriterNode.promise.milliseconds)
    }
  }

  /// Now and then a disk or a balancer is slow.
  private mutating func lag(usual: Int) -> Int64 { time < Self.faultsEnd && draw(100) == 0 ? draw(1_500) : draw(usual) }

  // MARK: Invariants

  /// A balancer can begin to forward only when it takes an order.
  private mutating func check(_ index: Int) {
    guard let record: WriterRecord = liveOrder(of: index)?.record else { return }
    for other in members.indices where time >= splitUntil {
      guard let server: String = liveOrder(of: other)?.record.server, server != record.server else { continue }
      fail("\(members[index].name) forwards to \(record.server) while \(members[other].name) forwards to \(server)")
    }
    defer { forwarded = record }
    guard let former: WriterRecord = forwarded, former.server != record.server else { return }
    note("clients reach \(record.server)")
    changeCount += 1
    if time > (isMild ? Self.faultsBegin : Self.calm) { fail("the healthy writer \(former.server) was replaced") }
  }

  private func liveOrder(of index: Int) -> Order? {
    members[index].order.flatMap { clock(index) < $0.until ? $0 : nil }
  }

  // MARK: Plumbing

  private func clock(_ index: Int) -> Instant { Instant(nanoseconds: (time + 1) * members[index].rate) }
  private mutating func draw(_ bound: Int) -> Int64 { Int64(random.below(UInt64(bound))) }
  private mutating func note(_ words: String) { log.append("\(time) ms: \(words)") }
  private mutating func fail(_ words: String) { violation = violation ?? "seed \(seed), \(time) ms: \(words)" }

  private mutating func plan(_ step: Step, for index: Int, at moment: Int64) {
    let place: Int = steps.lastIndex { $0.at > moment }.map { $0 + 1 } ?? 0
    steps.insert((moment, index, members[index].life, step), at: place)
  }
}
