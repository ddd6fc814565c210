// The workers' part of ejection: each request leaves one bit for its server, and one for its side of a split.

internal import Balancing
internal import Health
internal import Kernel
internal import Primitives
internal import Synchronization

/// One worker writes it without a locked instruction. If that undoes a `take`, a round's responses merely count twice.
struct ResponseSampler: ~Copyable {
  private let seen = Atomic<UInt64>(0)
  private let failed = Atomic<UInt64>(0)
  /// A browser asks for a page and then for its assets, so neither end of a round may stand for all. A bucket keeps its first
  /// response in three rounds of four, and then its last. Keeping any error would raise the share with the load.
  private let round = Atomic<UInt8>(0)

  @inline(__always)  // at most three loads and two stores
  func note(_ bit: UInt64, isError: Bool) {
    if seen.load(ordering: .relaxed) & bit != 0, round.load(ordering: .relaxed) & 3 != 3 { return }
    failed.store(failed.load(ordering: .relaxed) & ~bit | (isError ? bit : 0), ordering: .relaxed)
    seen.store(seen.load(ordering: .relaxed) | bit, ordering: .releasing)
  }

  /// For the main thread. It writes nothing without responses, so unused pages stay unused.
  func take() -> ResponseSample {
    if seen.load(ordering: .relaxed) == 0 { return ResponseSample() }
    round.wrappingAdd(1, ordering: .relaxed)
    return ResponseSample(seen: seen.exchange(0, ordering: .acquiring), failed: failed.load(ordering: .relaxed))
  }
}

extension Worker {
  /// A client that leaves sooner has hardly waited for its server.
  private static let leastWait: TimeSpan = .seconds(1)

  /// The client's bucket in a `ResponseSample`.
  @inline(__always)  // once per response
  func bit(of client: Client) -> UInt64 {
    // One subscriber may have a whole /48.
    var source: IPAddress = client.pointee.source
    if source.family == .v6 { source = IPAddress(v6High: source.high & ~0xffff, low: 0) }
    return ResponseSample.bit(ofClient: Rendezvous.key(of: source))
  }

  /// A server has failed a request or a connection. `isClients`: it is counted, and not held against the server.
  @inline(never)
  mutating func noteFailure(_ client: Client, of server: ServerSlot, _ failure: ServerFailure, isClients: Bool = false)
  {
    counters.servers[server].failures.increase()
    if !isClients { blame(server, for: failure, client) }
  }

  /// The client has left before the response. If all clients have shorter timeouts than the pool, nothing else shows a hang.
  @inline(never)
  func noteAbandoned(_ client: Client) {
    guard client.pointee.upstream.exists, !client.pointee.exchange.isCall else { return }
    let server: ServerSlot = upstreams[client.pointee.upstream].pointee.server
    let sentAt: Int64 = client.pointee.exchange.notes.began + Int64(client.pointee.exchange.notes.queue) * 1_000
    guard client.pointee.exchange.notes.retryCount == 0, now - Instant(nanoseconds: sentAt) >= Self.leastWait else {
      return
    }
    counters.servers[server].abandoned.increase()
    let load: UnsafeMutablePointer<ServerLoad> = shared.serverLoads + server.offset
    if load.pointee.isUnresponsive.load(ordering: .relaxed) { return blame(server, for: .timedOut, client) }
    load.pointee.abandoningClients.bitwiseOr(bit(of: client), ordering: .relaxed)
    if load.pointee.abandonedRequests.wrappingAdd(1, ordering: .releasing).oldValue == 0 {
      offerControlRequest(of: client, at: server)
    }
  }

  /// Also for a failure that a retry, a copy or an error page hides. It wakes the main thread, at most once for each round.
  @inline(never)
  func blame(_ server: ServerSlot, for failure: ServerFailure, _ client: Client) {
    client.pointee.exchange.notes.serverFailures[Int(client.pointee.exchange.tried.count)] = failure
    let load: UnsafeMutablePointer<ServerLoad> = shared.serverLoads + server.offset
    if failure.isOfConnection {
      load.pointee.failedConnections.wrappingAdd(1, ordering: .relaxed)
    } else {
      sample(client, of: server, isError: true)
      load.pointee.failedClients.bitwiseOr(bit(of: client), ordering: .relaxed)
      // One offer in a round bounds the cost of a storm of failures.
      if load.pointee.failedRequests.wrappingAdd(1, ordering: .relaxed).oldValue == 0 {
        offerControlRequest(of: client, at: server)
      }
    }
    if failure != .error { load.pointee.unansweredClients.bitwiseOr(bit(of: client), ordering: .relaxed) }
    load.pointee.lastFailure.store(UInt32(failure.rawValue), ordering: .releasing)
    if !shared.hasNewFailures.pointee.exchange(true, ordering: .acquiringAndReleasing) { reports.wakeUp.signal() }
  }

  /// A success counts at the end of its response, because the body may still fail.
  @inline(__always)  // once per response
  func sample(_ client: Client, of server: ServerSlot, isError: Bool) {
    let bit: UInt64 = bit(of: client)
    counters.servers[server].responses.note(bit, isError: isError)
    if client.pointee.exchange.route >= 0 { sampleSide(client, bit, isError: isError) }
  }

  /// A pool's other routes may fail for reasons of their own, so sides are compared within one route.
  private func sampleSide(_ client: Client, _ bit: UInt64, isError: Bool) {
    guard let route = route(of: client), let pools = route.pointee.layers?.pointee.split?.pools,
      !client.pointee.exchange.isWithAuthServer, let side = pools.firstIndex(of: client.pointee.exchange.pool)
    else { return }
    counters.sampler(route: Int(route.pointee.slot), side: side).pointee.note(bit, isError: isError)
  }
}
