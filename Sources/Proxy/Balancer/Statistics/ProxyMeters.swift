// The main thread's share of `ProxyFigures`: it samples the workers' counts with every status, and derives rates and averages.
// Rates and maxima do not add up, so the meters belong to HAProxy's frontends and backends, not to their listeners and pools.

internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

struct ProxyMeters {
  private struct Frontend {
    var connections: RateMeter
    var requests: RateMeter
    var highestConnections: UInt64 = 0
  }

  private struct Upstream {
    var sessions: RateMeter
    var times: TimeMeter = TimeMeter()
    var highestConnections: UInt64 = 0
  }

  private struct Process {
    var connections: RateMeter
    var handshakes: RateMeter
    var fullHandshakes: RateMeter
    var busyMicroseconds: RateMeter
  }

  private static let timeSums: [ProxyWord] = [.queueSum, .connectSum, .responseSum, .totalSum]
  private static let highestTimes: [ProxyWord] = [.highestQueue, .highestConnect, .highestResponse, .highestTotal]

  /// The slots of each frontend's listeners, and of each backend's pools.
  private var listenerSlots: [String: [Int]] = [:]
  private var poolSlots: [String: [Int]] = [:]
  /// The places of each backend's pools in the configuration.
  private var poolPlaces: [String: [Int]] = [:]
  private var frontends: [String: Frontend] = [:]
  private var backends: [String: Upstream] = [:]
  /// By slot.
  private var servers: [Int: Upstream] = [:]
  private var process: Process?
  /// Of the configuration that the tables above follow.
  private var generation: UInt64?

  mutating func sample(_ plane: DataPlane, now: Instant) {
    guard let names: ProxyNames = plane.configuration.proxyNames else {
      if generation != nil { self = ProxyMeters() }
      return
    }
    if generation != plane.generation { follow(plane, names) }
    for (name, slots) in listenerSlots { sampleFrontend(name, slots, plane, now) }
    let retired: [Int: [Int]] = plane.retiredServersByPool
    for name in poolPlaces.keys { sampleBackend(name, retired: retired, plane, now) }
    sampleProcess(plane, now)
  }

  private mutating func follow(_ plane: DataPlane, _ names: ProxyNames) {
    let (configuration, layout) = (plane.configuration, plane.layout)
    let (listenersBefore, poolsBefore) = (listenerSlots, poolSlots)
    generation = plane.generation
    listenerSlots = Dictionary(grouping: configuration.listeners.indices) {
      names.frontend(of: configuration.listeners[$0].name)
    }.mapValues { $0.map { layout.listeners[$0] } }
    poolPlaces = Dictionary(grouping: configuration.pools.indices) { names.backend(of: configuration.pools[$0].name) }
    poolSlots = poolPlaces.mapValues { $0.map { layout.pools[$0] } }
    let slots: Set<Int> = Set(layout.servers.joined())
    frontends = frontends.filter { listenerSlots[$0.key] == listenersBefore[$0.key] }
    backends = backends.filter { poolSlots[$0.key] == poolsBefore[$0.key] }
    servers = servers.filter { slots.contains($0.key) }
    if listenerSlots != listenersBefore { process = nil }
  }

  private mutating func sampleFrontend(_ name: String, _ slots: [Int], _ plane: DataPlane, _ now: Instant) {
    let accepted: UInt64 = plane.sum(slots) { $0.listeners[$1].accepted.current }
    let requests: UInt64 = plane.sum(slots) { $0.listeners[$1].requests.current &+ $0.listenerTraffic[$1][.invalid] }
    let open: Int = slots.reduce(0) { $0 + plane.shared.listenerConnections[$1].load(ordering: .relaxed) }
    var meter: Frontend =
      frontends.removeValue(forKey: name)
      ?? Frontend(connections: RateMeter(count: accepted, now: now), requests: RateMeter(count: requests, now: now))
    meter.connections.sample(accepted, now: now)
    meter.requests.sample(requests, now: now)
    meter.highestConnections = max(meter.highestConnections, UInt64(clamping: open))
    frontends[name] = meter
  }

  private mutating func sampleBackend(_ name: String, retired: [Int: [Int]], _ plane: DataPlane, _ now: Instant) {
    let pools: [Int] = poolSlots[name] ?? []
    let slots: [Int] = (poolPlaces[name] ?? []).flatMap { plane.serverSlots(ofPoolAt: $0, retired: retired) }
    func total(_ word: ProxyWord) -> UInt64 {
      plane.sum(slots) { $0.serverTraffic[$1][word] } + plane.sum(pools) { $0.poolTraffic[$1][word] }
        + pools.reduce(0) { $0 + (plane.pastTraffic[$1]?[word] ?? 0) }
    }
    // A request that ends between the two readings must not count twice, so the ended ones are read first.
    let (timed, untimed) = (total(.timed), total(.untimed))
    var active: Int = pools.reduce(0) { $0 + Int(plane.shared.poolQueues[$1].all.load(ordering: .relaxed)) }
    for slot in slots {
      active += Int(plane.shared.serverLoads[slot].connections.load(ordering: .relaxed))
      sampleServer(slot, plane, now)
    }
    let sessions: UInt64 = timed + untimed + UInt64(clamping: active)
    var meter: Upstream = backends.removeValue(forKey: name) ?? Upstream(sessions: RateMeter(count: sessions, now: now))
    meter.sessions.sample(sessions, now: now)
    meter.times.sample(count: timed) { Self.timeSums.map(total) }
    meter.times.untimedCount = untimed
    meter.highestConnections = max(meter.highestConnections, UInt64(clamping: active))
    backends[name] = meter
  }

  private mutating func sampleServer(_ slot: Int, _ plane: DataPlane, _ now: Instant) {
    func total(_ word: ProxyWord) -> UInt64 { plane.sum(CollectionOfOne(slot)) { $0.serverTraffic[$1][word] } }
    let attempts: UInt64 = plane.sum(CollectionOfOne(slot)) { $0.servers[$1].requests.current }
    // A lower count shows that the slot has a new server.
    let known: Upstream? = servers.removeValue(forKey: slot).flatMap { $0.sessions.count <= attempts ? $0 : nil }
    var meter: Upstream = known ?? Upstream(sessions: RateMeter(count: attempts, now: now))
    meter.sessions.sample(attempts, now: now)
    meter.times.sample(count: total(.timed)) { Self.timeSums.map(total) }
    servers[slot] = meter
  }

  private mutating func sampleProcess(_ plane: DataPlane, _ now: Instant) {
    let slots: [Int] = plane.layout.listeners
    let accepted: UInt64 = plane.sum(slots) { $0.listeners[$1].accepted.current }
    let full: UInt64 = plane.sum(slots) { $0.listeners[$1].fullHandshakes.current }
    let all: UInt64 = full + plane.sum(slots) { $0.listeners[$1].resumedHandshakes.current }
    let busy: UInt64 = UInt64(clamping: Clock.processTime.nanoseconds / 1_000)
    var meters: Process =
      process
      ?? Process(
        connections: RateMeter(count: accepted, now: now), handshakes: RateMeter(count: all, now: now),
        fullHandshakes: RateMeter(count: full, now: now), busyMicroseconds: RateMeter(count: busy, now: now))
    meters.connections.sample(accepted, now: now)
    meters.handshakes.sample(all, now: now)
    meters.fullHandshakes.sample(full, now: now)
    meters.busyMicroseconds.sample(busy, now: now)
    process = meters
  }

  // MARK: Reading

  /// Takes a sample of the selection first. Nil without the section `haproxy`.
  mutating func figures(_ selection: FiguresSelection, _ plane: DataPlane, _ registry: ServerRegistry, now: Instant)
    -> ProxyFigures?
  {
    guard let names: ProxyNames = plane.configuration.proxyNames else { return nil }
    if generation != plane.generation { sample(plane, now: now) } else { sampleProcess(plane, now) }
    guard let process else { return nil }
    let (configuration, layout, retired) = (plane.configuration, plane.layout, plane.retiredServersByPool)
    var figures: ProxyFigures = ProxyFigures()
    figures.threads = plane.counters.count
    figures.idlePercent = 100 - min(100, process.busyMicroseconds.rate.current / 10_000 / UInt64(figures.threads))
    (figures.connectionRate, figures.handshakeRate) = (process.connections.rate, process.handshakes.rate)
    figures.fullHandshakeRate = process.fullHandshakes.rate
    for name in Set(selection.listeners.map { names.frontend(of: configuration.listeners[$0].name) }) {
      let slots: [Int] = listenerSlots[name] ?? []
      sampleFrontend(name, slots, plane, now)
      figures.frontends[name] = frontends[name].map { frontend($0, slots, plane) }
    }
    for name in Set(selection.pools.map { names.backend(of: configuration.pools[$0.place].name) })
    where selection.hasTotals {
      sampleBackend(name, retired: retired, plane, now)
      figures.backends[name] = backend(name, retired: retired, plane, now)
    }
    figures.servers = selection.pools.map { pool in
      pool.servers.map { place -> ProxyFigures.Upstream in
        let slot: Int = layout.servers[pool.place][place]
        if !selection.hasTotals { sampleServer(slot, plane, now) }
        let waiting: Int = Int(plane.shared.serverLoads[slot].waiting.load(ordering: .relaxed))
        var server: ProxyFigures.Upstream = upstream(
          servers[slot], plane.traffic(ofServer: slot), waiting: waiting, now)
        server.check = registry.servers[slot]?.checkReport
        return server
      }
    }
    return figures
  }

  private func backend(_ name: String, retired: [Int: [Int]], _ plane: DataPlane, _ now: Instant)
    -> ProxyFigures.Upstream
  {
    var (ofServers, own, waiting) = (TrafficSum(), TrafficSum(), 0)
    for place in poolPlaces[name] ?? [] {
      let pool: Int = plane.layout.pools[place]
      ofServers.add(plane.traffic(ofPoolAt: place, retired: retired))
      for counters in plane.counters { own.add(counters.poolTraffic[pool]) }
      waiting += Int(plane.shared.poolQueues[pool].waiting.load(ordering: .relaxed))
    }
    ofServers.add(own)
    var figures: ProxyFigures.Upstream = upstream(backends[name], ofServers, waiting: waiting, now)
    // The queues of single servers are not the backend's.
    figures.highestWaiting = own[.highestWaiting]
    return figures
  }

  private func frontend(_ meter: Frontend, _ slots: [Int], _ plane: DataPlane) -> ProxyFigures.Frontend {
    let sum: TrafficSum = slots.reduce(into: TrafficSum()) { $0.add(plane.traffic(ofListener: $1)) }
    var figures: ProxyFigures.Frontend = ProxyFigures.Frontend()
    figures.highestConnections = max(meter.highestConnections, sum[.highestConnections])
    (figures.connectionRate, figures.requestRate) = (meter.connections.rate, meter.requests.rate)
    (figures.denied, figures.invalid) = (sum[.denied], sum[.invalid])
    return figures
  }

  private func upstream(_ meter: Upstream?, _ sum: TrafficSum, waiting: Int, _ now: Instant) -> ProxyFigures.Upstream {
    var figures: ProxyFigures.Upstream = ProxyFigures.Upstream()
    guard let meter else { return figures }
    let traffic: TrafficFigures = sum.figures
    figures.highestConnections = max(meter.highestConnections, sum[.highestConnections])
    (figures.waiting, figures.highestWaiting) = (UInt64(clamping: waiting), sum[.highestWaiting])
    (figures.sessions, figures.rate) = (meter.sessions.count, meter.sessions.rate)
    figures.secondsSinceSession = meter.sessions.grewAt.map { (now - $0).milliseconds / 1_000 }
    (figures.balanced, figures.retries, figures.redispatches) = (sum[.balanced], sum[.retries], sum[.redispatches])
    (figures.connectErrors, figures.responseErrors) = (sum[.connectErrors], sum[.responseErrors])
    (figures.clientAborts, figures.serverAborts) = (sum[.clientAborts], sum[.serverAborts])
    (figures.bytesIn, figures.bytesOut) = (traffic.bytesIn, traffic.bytesOut)
    figures.responses = [sum[.unanswered]] + traffic.responses
    figures.times = zip(meter.times.averages, Self.highestTimes).map {
      ProxyFigures.Time(average: UInt64(($0 / 1_000).rounded()), highest: (sum[$1] + 500) / 1_000)
    }
    return figures
  }
}

extension DataPlane {
  /// The sum of one counter over some slots and all workers.
  fileprivate func sum(_ slots: some Sequence<Int>, _ counter: (WorkerCounters, Int) -> UInt64) -> UInt64 {
    slots.reduce(0) { sum, slot in counters.reduce(sum) { $0 &+ counter($1, slot) } }
  }
}
