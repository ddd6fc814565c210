// The choice among servers while the member of one is unreachable.

import Balancing
import Primitives
import Testing

private func choices(
  _ doubts: [ServerDoubt], _ algorithm: BalancingAlgorithm = .roundRobin, backups: Set<Int> = [], hashes: Bool = false,
  cookie: Int = -1, tried: [Int] = [], then: (inout ServerTable) -> Void = { _ in }
) -> Set<Int> {
  let servers = doubts.indices.map { PlannedServer(name: "s\($0)", isBackup: backups.contains($0)) }
  let plan = PoolPlan(pool: "app", servers: servers, algorithm: algorithm, usesHash: hashes)
  var table = ServerTable(plan: plan)
  defer {
    table.deallocate()
    plan.deallocate()
  }
  for server in doubts.indices {
    table.setAvailability(server, .up, now: at(0))
    table.setDoubt(server, doubts[server])
  }
  then(&table)
  var (before, chosen) = (TriedServers(), Set<Int>())
  for server in tried { _ = before.insert(server) }
  for client: UInt64 in 1...3_000 {
    let choice = table.choose(
      cookieServer: cookie, clientKey: StableHash.combine(1, client), hashesSource: hashes, tried: before, now: at(0)
    ) { _ in 0 }
    chosen.insert(Int(choice.server))
  }
  return chosen
}

@Suite struct `A server in doubt` {
  @Test(
    arguments: [BalancingAlgorithm.roundRobin, .leastConnections, .randomTwo], [ServerDoubt.suspected, .confirmed])
  func `gets no new client until the doubt ends`(_ algorithm: BalancingAlgorithm, _ doubt: ServerDoubt) {
    #expect(choices([doubt, .none, .none], algorithm) == [1, 2])
    #expect(choices([doubt, .none, .none], algorithm) { $0.setDoubt(0, .none) } == [0, 1, 2])
  }

  @Test(arguments: [ServerDoubt.suspected, .confirmed]) func `keeps its own clients until its check fails`(
    _ doubt: ServerDoubt
  ) {
    let keeps = doubt == .suspected
    let many: [ServerDoubt] = [doubt] + Array(repeating: .none, count: PoolPlan.largestComputedServerCount)
    #expect(choices([doubt, .none], cookie: 0) == [keeps ? 0 : 1])
    #expect(choices([doubt, .none], .first) == [keeps ? 0 : 1])
    #expect(choices([doubt, .none], .hash).contains(0) == keeps)
    #expect(choices([doubt, .none], hashes: true).contains(0) == keeps)
    #expect(choices(many, .hash).contains(0) == keeps)
  }

  @Test func `activates no backup`() {
    #expect(choices([.confirmed, .confirmed, .none], backups: [2]) == [0, 1])
    #expect(choices([.confirmed, .none], backups: [1], cookie: 0) == [0])
    #expect(choices([.confirmed, .none, .none], backups: [2], tried: [1]) == [0])
  }

  @Test func `makes a retry wait while it is full, although a backup is up`() {
    let servers: [PlannedServer] = (0..<3).map {
      PlannedServer(name: "s\($0)", maximumConnections: 1, isBackup: $0 == 2)
    }
    let plan = PoolPlan(pool: "app", servers: servers, algorithm: .roundRobin)
    var table = ServerTable(plan: plan)
    defer {
      table.deallocate()
      plan.deallocate()
    }
    for server in servers.indices { table.setAvailability(server, .up, now: at(0)) }
    table.setDoubt(1, .suspected)
    var tried = TriedServers()
    _ = tried.insert(0)
    let waiting: Choice = table.choose(clientKey: 0, tried: tried, now: at(0)) { $0 == 1 ? 1 : 0 }
    #expect(waiting.cause == ChoiceCause.allFull)
    _ = tried.insert(1)
    let last: Choice = table.choose(clientKey: 0, tried: tried, now: at(0)) { $0 == 1 ? 1 : 0 }
    #expect(last.server == 2)
  }

  @Test func `serves again when the other servers go down`() {
    #expect(choices([.confirmed, .none], cookie: 0) { $0.setAvailability(1, .down, now: at(1)) } == [0])
  }
}
