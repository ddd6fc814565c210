// Which refusals make a shortage, when it ends, and how many connections a worker has room for.

import Control
import Glibc
import Kernel
import Primitives
import Synchronization
import Testing

@testable import Balancer

@Suite struct `A shortage` {
  /// The seconds in which the status shows it, for refusals in the given seconds.
  private func shown(_ refusals: [Int64]) -> [Int64] {
    let tracker = ShortageTracker()
    return (0..<200).filter { second in
      let now = Instant(nanoseconds: 0) + .seconds(second)
      for _ in refusals.filter({ $0 == second }) { tracker.note(.descriptors, now: now) }
      return !tracker.current(now: now).isEmpty
    }
  }

  @Test(arguments: [[1], [1, 10, 20, 30], Array(repeating: 1, count: 1_000), [0, 30, 60, 90, 120, 150]] as [[Int64]])
  func `needs more than a few refusals, one burst or rare ones`(refusals: [Int64]) { #expect(shown(refusals) == []) }

  @Test func `ends before an alert's 20 s if it was short`() { #expect(shown(Array(0...10)) == Array(4..<20)) }

  @Test func `has no gaps at a quiet site, and ends 30 s after the last refusal`() {
    #expect(shown(Array(stride(from: 0, through: 120, by: 20))) == Array(80..<150))
  }

  @Test func `counts each listener apart`() {
    let tracker = ShortageTracker()
    let times = (0..<8).map { Instant(nanoseconds: 0) + .seconds($0) }
    for (number, now) in times.enumerated() { tracker.note(.listenerConnections, slot: number % 2, limit: 9, now: now) }
    #expect(tracker.current(now: times[7]).isEmpty)
    tracker.note(.listenerConnections, slot: 1, limit: 9, now: times[7])
    #expect(tracker.current(now: times[7]) == [ShortageTracker.Key(kind: .listenerConnections, slot: 1): 9])
  }
}

@Suite struct `A worker's limits` {
  /// One worker without listeners. Its only pool is leased to a site, and has one server with `max_connections`.
  private func withWorker(server: String = "127.0.0.1", _ body: (inout Worker, WorkerSwap, DataPlane) throws -> Void)
    throws
  {
    let endpoint = Endpoint(address: try #require(IPAddress(server)), port: 9)
    var pool = PoolConfiguration(
      name: "app", balance: .roundRobin, affinity: .none,
      servers: [ServerConfiguration(name: "a", endpoint: endpoint, maximumConnections: 1)], check: .init(kind: .none))
    pool.leasedTo = ["www"]
    var plane = try DataPlane(
      BalancerConfiguration(node: "n1", threads: 1, cookieKeys: [Array(0..<16)], listeners: [], pools: [pool]))
    var registry = ServerRegistry(now: Clock.monotonic, seed: 1)
    let seed = try plane.start(sockets: [], descriptorLimit: 4_096, registry: &registry)[0]
    let page = try ProgressPage()
    var worker = Worker(seed, progress: page.counter(of: 0), poller: try Poller(capacity: 4))
    try body(&worker, seed.first, plane)
    withExtendedLifetime((plane, page)) {}
  }

  private func isShortage(_ worker: inout Worker, _ refuse: (inout Worker) -> Void) -> Bool {
    for _ in 0..<6 {
      worker.now = worker.now + .seconds(1)
      refuse(&worker)
    }
    return !worker.shared.shortages.current(now: worker.now).isEmpty
  }

  @Test(arguments: [true, false]) func `blame max_connections only while the site has its lease`(hasLease: Bool) throws
  {
    try withWorker { worker, first, plane in
      try worker.open(first)
      plane.shared.leaseEnds[0].store(hasLease ? .max : -.max, ordering: .relaxed)
      let isReported: Bool = isShortage(&worker) { $0.noteShortage(inQueueOf: PoolSlot(0)) }
      #expect(isReported == hasLease)
    }
  }

  /// No host has a source address for a link-local address without an interface.
  @Test(arguments: ["127.0.0.1", "fe80::1"]) func `blame the ports only with a source address`(server: String) throws {
    try withWorker(server: server) { worker, first, _ in
      try worker.open(first)
      let isReported: Bool = isShortage(&worker) { $0.noteShortage(-EADDRNOTAVAIL, towards: ServerSlot(0)) }
      #expect(isReported == (server == "127.0.0.1"))
    }
  }

  @Test func `fail the start without room, and are reported before a reload is confirmed`() throws {
    try withWorker { worker, first, plane in
      let large = WorkerSwap(
        generation: first.generation, snapshot: first.snapshot, availabilities: first.availabilities, binds: [],
        connectionCapacity: 1 << 20)
      let hasStarted: Bool = (try? worker.open(large)) != nil
      #expect(!hasStarted)
      try worker.open(first)
      _ = plane.reports.takeAll()
      try worker.takeOver(large)
      let capacity: Int = worker.connectionCapacity
      #expect(capacity == first.connectionCapacity)
      guard case .failed(let words)? = plane.reports.takeAll().first?.1 else {
        Issue.record("the first report is no failure")
        return
      }
      #expect(words.contains("limits.connections"))
    }
  }

  @Test func `leave room for open files, and fit into the limit of addresses`() throws {
    try withWorker { _, _, plane in
      let budget: ConnectionBudget = plane.budget
      #expect(budget.possible == (4_096 - 512 - OpenFiles.capacity) / 2)
      let ceilings: [Int] = [1 << 16, 1 << 23, .max].map {
        Worker.connectionCeiling(budget, threads: 1, addressLimit: $0)
      }
      #expect(ceilings[0] == budget.count && ceilings[1] < budget.ceiling && ceilings[2] == budget.ceiling)
    }
  }
}
