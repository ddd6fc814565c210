// The last round: an operator pauses the service, restores one node, and runs `resume --from` with `--accept-loss`. An agent dies
// after any one effect, and another may have missed the pause.
//
// The invariant: no other node is promoted before the restored one, and no client sees the discarded writes again.

import Primitives
import Services

/// A member's copy of the pause. The higher counter wins, as among intents.
struct StoredPause {
  private(set) var counter: Int = 0
  private(set) var isPaused: Bool = false

  mutating func set(_ isPaused: Bool) { (counter, self.isPaused) = (counter + 1, isPaused) }
}

struct ServiceResumption {
  var node: Int
  /// Numbers of the entries that the restore gives up.
  var discarded: Set<Int>
  var isPromoted: Bool = false
  /// An agent dies after this many more effects.
  var effectsUntilKill: Int?
}

extension ServiceSimulation {
  private static let choiceLifetime: TimeSpan = .seconds(2)
  /// More than a resume without faults has.
  private static let effectCount: UInt64 = 30

  mutating func resumeAfterRestore() {
    guard violation == nil, service.failback == nil, let leader: Int = hosts.firstIndex(where: \.isGateOpen),
      let older: [SimulatedDatabase.Entry] = hosts[leader].database?.log
    else { return }
    service.choiceLifetime = Self.choiceLifetime
    renewSetups()
    write(leader)
    go(for: 300_000_000)
    guard hosts[leader].isGateOpen else { return }
    let replica: Int = pickReplica(of: leader)
    let node: Int = random.chance(1, in: 4) && !service.neverLeading.contains(hosts[replica].name) ? replica : leader
    pauseAndRestore(node, to: older, leader: leader)
    resumeUnderFaults(from: node)
    resumeWithoutFaults(from: node)
    failOver(from: node)
  }

  private mutating func pauseAndRestore(_ node: Int, to log: [SimulatedDatabase.Entry], leader: Int) {
    note("--- the service is paused, and n\(node + 1) is restored for good")
    let away: Int = pickReplica(of: leader)
    if away != node, random.chance(2, in: 3) { stopAgent(away, until: now + 150_000_000 + delay(upTo: 1_500_000_000)) }
    for one in hosts.indices where hosts[one].service != nil {
      hosts[one].pause.set(true)
      tell(one, .paused(true))
    }
    for one in Set([leader, node]).sorted() {
      hosts[one].database?.stop()
      tell(one, .databaseEnded)
    }
    let all: Set<Int> = Set(hosts.flatMap { $0.database?.log.map(\.number) ?? [] })
    resumption = ServiceResumption(node: node, discarded: all.subtracting(log.map(\.number)))
    restore = ServiceRestore(node: node, wasLeader: false, recent: [], bootedAt: [], isLossAccepted: true)
    (stranded, known) = ([], [])
    go(for: 100_000_000)
    hosts[node].database?.log = log
    let (time, way): (Int64, UInt64) = (now, random.below(4))
    // Otherwise the database stays stopped. A replay may outlast the choice.
    if way < 2 { _ = writeByHand(on: node) }
    if way == 2 { hosts[node].database?.startFollowing(nil, now: time, replay: 3_000_000_000) }
    go(for: 100_000_000 + delay(upTo: 500_000_000))
  }

  private mutating func resumeUnderFaults(from node: Int) {
    // The agent that spreads the choice may die too.
    let told: [Int] = [node] + hosts.indices.filter { $0 != node && random.chance(3, in: 4) }
    let count: Int = Int(random.below(Self.effectCount))
    resumption?.effectsUntilKill = count
    isHealed = random.chance(1, in: 2)
    note("the operator resumes from n\(node + 1)")
    for one in told { tell(one, .choose(hosts[node].name, acceptsLoss: true)) }
    go(for: 1_000_000_000)
    resumption?.effectsUntilKill = nil
    heal()
    go(for: 2_500_000_000)
    let isPaused: Bool = hosts.allSatisfy { $0.service?.isPaused == true }
    if !isPaused, resumption?.isPromoted != true { fail("n\(node + 1) has not led, and the pause has not returned") }
    if isPaused { totals.keptPauses += 1 } else { totals.resumes += 1 }
  }

  /// The opposite error: a node that can lead must lead, and must end the pause.
  private mutating func resumeWithoutFaults(from node: Int) {
    if hosts[node].pause.isPaused {
      note("the operator repeats the command")
      for one in hosts.indices { tell(one, .choose(hosts[node].name, acceptsLoss: true)) }
      go(for: Self.choiceLifetime.nanoseconds)
      if hosts[node].pause.isPaused { fail("n\(node + 1) can lead, and the pause stays") }
    }
    rest()
  }

  private mutating func failOver(from node: Int) {
    guard violation == nil, service.synchronous > 0, hosts[node].isGateOpen else { return }
    note("--- n\(node + 1) loses power")
    restore?.isLossAccepted = false
    known.formIntersection(hosts[node].database?.log.map(\.number) ?? [])
    stopAgent(node, until: now + 5_000_000_000)
    hosts[node].database?.stop()
    // In strict mode a leader admits no client without a replica.
    var isLed: Bool { hosts.contains { $0.isGateOpen || service.keepsReplica && $0.database?.role == .leader } }
    for _ in 0..<40 where !isLed { go(for: 100_000_000) }
    if !isLed { fail("no node takes over after the resume") }
  }

  // MARK: The world

  /// Connected agents exchange the pause, but slowly enough that a candidacy can come first.
  mutating func spreadPause() {
    guard resumption != nil else { return }
    for to in hosts.indices where hosts[to].service != nil {
      guard
        let from: Int = hosts.indices.first(where: {
          hosts[$0].service != nil && hosts[$0].pause.counter > hosts[to].pause.counter && isConnected($0, to)
        }), random.chance(1, in: 60)
      else { continue }
      hosts[to].pause = hosts[from].pause
      tell(to, .paused(hosts[to].pause.isPaused))
    }
  }

  /// Counts the effects of the restored node.
  mutating func killIfDue(after effect: ServiceEffect, of node: Int) {
    guard resumption?.node == node, effect != .run(.check), let count: Int = resumption?.effectsUntilKill else {
      return
    }
    resumption?.effectsUntilKill = count > 0 ? count - 1 : nil
    if count == 0 { stopAgent(random.chance(2, in: 3) ? node : Int(random.below(UInt64(hosts.count)))) }
  }

  // MARK: The invariant

  mutating func checkRestore(promoting node: Int) {
    guard let restored: Int = resumption?.node, resumption?.isPromoted == false else { return }
    if node != restored { return fail("n\(node + 1) is promoted before the restored n\(restored + 1)") }
    resumption?.isPromoted = true
  }

  mutating func checkRestore(servedBy node: Int) {
    // A late report can open the gate of a stopped database, which serves nothing.
    guard hosts[node].database?.role == .leader else { return }
    guard let back: Set<Int> = resumption?.discarded.intersection(hosts[node].database?.log.map(\.number) ?? []),
      !back.isEmpty
    else { return }
    fail("n\(node + 1) undoes the restore, and serves \(back.sorted().prefix(5))")
  }
}
