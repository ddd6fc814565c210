// The limits that keep the balancer responsive and small with thousands of servers or stalled clients.

import Control
import HTTP1
import Kernel
import Primitives
import Testing

@testable import Balancer
@testable import Probes

struct ScaleTests {
  private static let start = Instant(nanoseconds: 0)

  private func configure(_ registry: inout ServerRegistry, servers count: Int, now: Instant) {
    let endpoint = Endpoint(address: IPAddress("127.0.0.1")!, port: 0)
    let pool = PoolConfiguration(
      name: "app", balance: .roundRobin, affinity: .none,
      servers: (0..<count).map { ServerConfiguration(name: "s\($0)", endpoint: endpoint) },
      check: .init(kind: .tcp(send: [], expect: [])))
    let configuration = BalancerConfiguration(node: "n1", threads: 1, cookieKeys: [], listeners: [], pools: [pool])
    _ = registry.configure(configuration, Layout(servers: [Array(0..<count)]), failures: { _ in 0 }, now: now)
  }

  @Test func `due checks start in batches, without a wait between them`() throws {
    let (batch, now) = (ServerRegistry.largestBatch, Self.start + .seconds(1))
    let poller = try Poller(capacity: 8)
    var registry = ServerRegistry(now: Self.start, seed: 1)
    defer { registry.close() }
    configure(&registry, servers: batch + 5, now: Self.start)
    for expected in [batch, batch + 5] {
      #expect(registry.nextDue(now) == now)
      _ = registry.advance(now: now, poller: poller)
      let started = registry.servers.count { $0?.generation != 0 }
      #expect(started == expected)
    }
    #expect(registry.nextDue(now) > now)
  }

  @Test func `a reload after a month does not replay the timers of that month`() throws {
    let now = Self.start + .seconds(30 * 86_400)
    let poller = try Poller(capacity: 8)
    var registry = ServerRegistry(now: Self.start, seed: 1)
    _ = registry.advance(now: now, poller: poller)
    configure(&registry, servers: 2, now: now)
    #expect(registry.nextDue(now) > now)
  }

  @Test func `a storm of events leaves room for the reply to a reload`() {
    var queue = ReportQueue()
    for _ in 0..<ReportQueue.largestCount {
      queue.append(.serverChanged(pool: "app", server: "a", state: .down, cause: "status 500"))
    }
    queue.append(.reconfigured(revision: 1))
    #expect(queue.count == ReportQueue.largestEventCount + 1)
    for _ in 0..<ReportQueue.largestCount { queue.append(.namesTaken) }
    #expect(queue.count == ReportQueue.largestCount)
  }

  @Test(arguments: [(33, 33, 16), (41, 41, 8), (57, 57, 4), (1, 65, 16), (1, 97, 8)])
  func `reads shrink as stalled clients hold more`(buffered: Int, total: Int, kibibytes: Int) {
    #expect(Worker.tightRoom(buffered: buffered << 20, withStreams: total << 20) == kibibytes << 10)
  }

  @Test(arguments: [
    ("", ""), ("\n\n", "\r\n\n"), ("a\nb\r\nc", "a\r\nb\r\nc"), ("a\n\nb\n", "a\r\n\r\nb\n"),
    ("a\r\n\r\nb\n", "a\r\n\r\nb\n"),
  ])
  func `only the head of a check's response gets carriage returns`(text: String, expected: String) {
    let copy = AnswerJudge.parsable(Array(text.utf8))
    #expect(Array(copy.dropLast(scanSlack)) == Array(expected.utf8))
  }
}
