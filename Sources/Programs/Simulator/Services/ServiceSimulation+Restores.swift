// A late round: all machines lose power, and one returns from a snapshot of its data and its state directory. They boot in any
// order. Only writes that the restored node alone had may be gone, or those that an operator gives up.

import Primitives
import Services

/// The disk of one machine.
struct ServiceSnapshot {
  var voter: RecordVoter
  var watermark: Watermark?
  var database: SimulatedDatabase?
}

struct ServiceRestore {
  var node: Int
  var wasLeader: Bool
  /// Acknowledged writes above the stored watermarks. A synchronous replica lacks each, so it may confirm the restored data.
  var recent: Set<Int>
  /// When each agent started.
  var bootedAt: [Int64]
  /// When the restored node was promoted.
  var promotedAt: Int64 = 0
  var isLossAccepted = false
}

extension ServiceSimulation {
  mutating func takeSnapshot(of node: Int) {
    hosts[node].snapshot = ServiceSnapshot(
      voter: hosts[node].disk, watermark: hosts[node].watermark, database: hosts[node].database)
  }

  mutating func restoreAfterPowerCut() {
    guard violation == nil, let leader = hosts.firstIndex(where: \.isGateOpen) else { return }
    let node = random.chance(2, in: 3) ? leader : Int(random.below(UInt64(hosts.count)))
    if hosts[node].snapshot == nil || random.chance(1, in: 2) { takeSnapshot(of: node) }
    go(for: Int64(random.below(400_000_000)))
    guard hosts[leader].isGateOpen, let snapshot = hosts[node].snapshot, let log = hosts[leader].database?.log else {
      return
    }
    note("--- power cut, and n\(node + 1) is restored")
    totals.restores += 1
    let others = hosts.indices.filter { $0 != node }
    let term = log.last?.term
    let stored = others.map { hosts[$0].watermark.flatMap { $0.term == term ? Int($0.position) : nil } ?? 0 }.min() ?? 0
    let bootedAt = hosts.map { _ in now + 400_000_000 + Int64(random.below(3_000_000_000)) }
    for one in hosts.indices {
      stopAgent(one, until: bootedAt[one])
      hosts[one].database?.stop()
      hosts[one].database?.partial = Int(random.below(UInt64(SimulatedDatabase.scale)))
    }
    let confirmable: Set<Int> = node == leader ? writesOnEverySynchronousReplica(of: leader) : []
    let start = hosts[node].database?.start ?? 0
    (hosts[node].disk, hosts[node].watermark, hosts[node].database) = (
      snapshot.voter, snapshot.watermark, snapshot.database
    )
    hosts[node].database?.stop()
    hosts[node].database?.start = start
    known.formIntersection(hosts.flatMap { $0.database?.log.map(\.number) ?? [] })
    let recent = known.intersection(log.dropFirst(stored / SimulatedDatabase.scale).map(\.number)).subtracting(
      confirmable)
    restore = ServiceRestore(node: node, wasLeader: node == leader, recent: recent, bootedAt: bootedAt)
    go(for: 6_000_000_000)
    chooseAsOperator()
    rest()
  }

  /// One of these replicas must agree before the leader leads again. The voters may hold different steps of the record.
  private func writesOnEverySynchronousReplica(of leader: Int) -> Set<Int> {
    let records: [ServiceRecord] = hosts.compactMap { $0.disk.accepted?.record }
    guard records.allSatisfy({ $0.leader == hosts[leader].name && $0.acknowledgements > 0 }) else { return [] }
    return hosts.filter { host in records.contains { $0.copies.contains(host.name) } }
      .reduce(known) { $0.intersection($1.database?.log.map(\.number) ?? []) }
  }

  /// The operator steps in only where the status asks for it.
  private mutating func chooseAsOperator() {
    let isReported = hosts.contains { $0.service?.evidence.knowsLostWrites ?? false }
    let wasAlone =
      !hosts.contains(where: \.isGateOpen) && hosts.contains { $0.disk.accepted?.record.acknowledgements == 0 }
    guard violation == nil, isReported || wasAlone else { return }
    let identity = hosts.compactMap { $0.disk.accepted }.max { $0.stamp < $1.stamp }?.record.history.identity
    let candidates = hosts.indices.filter {
      hosts[$0].database?.identity == identity && !service.neverLeading.contains(hosts[$0].name)
    }
    let chosen = candidates.isEmpty ? 0 : candidates[Int(random.below(UInt64(candidates.count)))]
    note("the operator accepts the loss, from n\(chosen + 1)")
    restore?.isLossAccepted = true
    (stranded, known) = ([], [])
    for node in hosts.indices { tell(node, .choose(hosts[chosen].name, acceptsLoss: true)) }
  }

  /// Returns the missing writes that the rules do not excuse.
  mutating func excuse(_ missing: Set<Int>, of node: Int) -> Set<Int> {
    guard let restore, !missing.isEmpty else { return missing }
    var excused = missing.intersection(restore.recent)
    if restore.isLossAccepted {
      excused = missing
    } else if restore.wasLeader {
      guard node == restore.node else { return missing }
      // A replica whose agent ran well before the promotion must have been compared.
      for other in hosts.indices where restore.bootedAt[other] + 2 * service.patience.nanoseconds < restore.promotedAt {
        excused.subtract(hosts[other].database?.log.map(\.number) ?? [])
      }
      stranded.formUnion(excused)
    }
    known.subtract(excused)
    return missing.subtracting(excused)
  }

  mutating func checkStrandedWrites() {
    guard !stranded.isEmpty else { return }
    let gone = stranded.subtracting(hosts.flatMap { $0.database?.log.map(\.number) ?? [] })
    if !gone.isEmpty { fail("the last copy of \(gone.sorted().prefix(5)) is destroyed") }
  }
}
