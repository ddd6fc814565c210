// Makes the control requests of `ServerComparison` on the main thread, like checks. Unlike a check, each one takes a
// place of its server's `max_connections`.

internal import Control
internal import Health
internal import Kernel
internal import Primitives
internal import Probes
internal import Synchronization

struct ControlProbes {
  /// Of the events of all these requests. The generation tells them apart.
  static let tokenIndex: Int32 = -2
  /// Further comparisons wait for a later round.
  private static let largestCount: Int = 16

  struct Suspect: Hashable {
    let slot: Int
    /// See `EjectionGroup.Member.identity`.
    let identity: UInt64
  }

  private struct Running {
    var probe: HealthProbe
    let generation: UInt32
    let slot: Int
    /// Nil: the server has no limit.
    let load: UnsafeMutablePointer<ServerLoad>?
  }

  private var running: [Suspect: Running] = [:]
  /// A nil result says nothing about the server.
  private var ended: [(suspect: Suspect, result: ServerComparison.Result?)] = []

  var hasRoom: Bool { running.count < Self.largestCount }
  var nextDue: Instant {
    running.values.reduce(ended.isEmpty ? .distantFuture : Instant(nanoseconds: 0)) { min($0, $1.probe.deadline) }
  }

  func isBusy(with suspect: Suspect) -> Bool { running[suspect] != nil || ended.contains { $0.suspect == suspect } }

  /// False if the server is full.
  mutating func start(
    _ wanted: ServerComparison.Probe, at slot: Int, for suspect: Suspect, _ plane: DataPlane,
    _ registry: inout ServerRegistry, _ poller: borrowing Poller, now: Instant
  ) -> Bool {
    guard let server = registry.servers[slot], let path = registry.servers[suspect.slot]?.pool.controlPath else {
      ended.append((suspect, nil))
      return true
    }
    let limit: Int? = server.configuration.maximumConnections
    if let limit, !plane.takePlace(at: slot, limit: limit) { return false }
    var pool: PoolConfiguration = server.pool
    pool.check = HealthCheckConfiguration(wanted, path: path, at: server.configuration)
    var one: Running = Running(
      probe: HealthProbe(server.configuration, pool, scripts: registry.scripts, sockets: registry.sockets),
      generation: registry.newGeneration(), slot: slot, load: limit == nil ? nil : plane.shared.serverLoads + slot)
    one.probe.proxiedSource = Visit.address
    var outcome: CheckOutcome? = one.probe.start(now: now)
    let token: EventToken = EventToken(.server, index: Self.tokenIndex, generation: one.generation)
    if outcome == nil, (try? one.probe.watch(poller, token.rawValue)) == nil { outcome = .notMade(nil) }
    running[suspect] = one
    if let outcome { end(suspect, outcome) }
    return true
  }

  mutating func advance(_ token: EventToken, _ readiness: Readiness, _ memory: ProbeMemory, now: Instant) {
    guard let suspect = running.first(where: { token.isFor($0.value.generation) })?.key,
      let outcome = running[suspect]?.probe.advance(readiness, now: now, memory)
    else { return }
    end(suspect, outcome)
  }

  mutating func takeResults(now: Instant) -> [(suspect: Suspect, result: ServerComparison.Result?)] {
    for (suspect, one) in running where now >= one.probe.deadline { end(suspect, one.probe.timedOut()) }
    return exchange(&ended, with: [])
  }

  /// The main thread has been held up for this long, which counts against no server.
  mutating func excuse(_ span: TimeSpan) { for suspect in Array(running.keys) { running[suspect]?.probe.putOff(span) } }

  /// Ends the requests to removed servers, before other servers get their slots.
  mutating func keep(at servers: [RegisteredServer?]) {
    for (suspect, one) in running where servers[one.slot] == nil { end(suspect, .notMade(nil)) }
  }

  private mutating func end(_ suspect: Suspect, _ outcome: CheckOutcome) {
    running[suspect]?.probe.close()
    // Waiting clients find the place within `Worker.queueLookInterval`.
    if let load = running[suspect]?.load {
      load.pointee.open.wrappingSubtract(1, ordering: .relaxed)
      load.pointee.connections.wrappingSubtract(1, ordering: .relaxed)
    }
    running[suspect] = nil
    let result: ServerComparison.Result? =
      switch outcome {
      case .success: .served
      case .failure, .replica, .deposed: .failed
      case .silence: .silent
      case .notMade: nil
      }
    ended.append((suspect, result))
  }
}

extension DataPlane {
  /// False if the server is full. An idle connection gives way, because it may occupy one of the server's workers.
  fileprivate func takePlace(at slot: Int, limit: Int) -> Bool {
    let (load, server): (UnsafeMutablePointer<ServerLoad>, ServerSlot) = (shared.serverLoads + slot, ServerSlot(slot))
    guard Int(load.pointee.connections.wrappingAdd(1, ordering: .relaxed).newValue) <= limit else {
      load.pointee.connections.wrappingSubtract(1, ordering: .relaxed)
      return false
    }
    if Int(load.pointee.open.wrappingAdd(1, ordering: .relaxed).newValue) > limit,
      shared.idle.close(server, atMost: 1) == 0,
      let worker = counters.firstIndex(where: { $0.servers[slot].idle.current > 0 })
    {
      mailboxes[worker].post(.closeIdle(server: server, count: 1))
    }
    return true
  }
}

extension HealthCheckConfiguration {
  fileprivate init(_ probe: ServerComparison.Probe, path: String, at server: ServerConfiguration) {
    let request: ControlRequest = probe.request
    // A peer that refuses the load or lacks the named page has not done the same work. Many APIs have no start page.
    let ofPeer: [ClosedRange<Int>] =
      path == "/" ? [200...428, 430...499] : [200...403, 405...409, 411...428, 430...499]
    let expected: Expectation = Expectation(status: probe.target == .suspect ? [200...499] : ofPeer)
    self.init(kind: .http(path: path, method: "GET", host: server.host ?? request.host, expect: expected))
    timeout = probe.timeout
    // Applications often grant more to requests from the balancer itself, but a client has chosen the host.
    headers =
      [FieldText(name: "X-Forwarded-For", value: "\(Visit.address)")]
      + (request.forwardedProto.map { [FieldText(name: "X-Forwarded-Proto", value: $0)] } ?? [])
  }
}
