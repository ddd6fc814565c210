// One worker: one thread, one poller, its own listening sockets, slabs, buffers, timers and counters. A connection never
// leaves its worker, so nothing here is locked. All state is in this one struct, a local variable of the thread, and is
// changed by mutating methods: the compiled code neither counts references nor checks exclusivity.
//
// The methods stand in the folder of the layer that they work on: Transport, Client, Streams, Exchange, Upstream, Log.

internal import Balancing
internal import HTTP1
internal import HTTP2
internal import Kernel
internal import Patterns
internal import Primitives
internal import Routing
internal import Synchronization
internal import TLS

/// What a worker needs to start; moves to its thread.
struct WorkerSeed: Sendable {
  let index: Int
  let core: Int?
  let shared: SharedState
  let counters: WorkerCounters
  let log: AccessLog
  let mailbox: Mailbox
  let reports: ReportBox
  /// See `Worker.connectionCeiling`.
  let connectionCeiling: Int
  /// All workers.
  let peers: [PeerWorker]
  let first: WorkerSwap
}

/// What is listened for on an address.
struct BindUse: Sendable {
  /// Slot of the listener.
  var listener: Int32
  /// A place in the listener's `proxySenders`; nil unless connections start with a PROXY header.
  var senders: UInt8?
  var endsTLS = false
  var port: UInt16 = 0

  var startsWithProxyHeader: Bool { senders != nil }
}

/// A listening socket of this worker.
struct ListeningPlace {
  /// -1 once it is closed.
  var raw: Int32
  var use: BindUse
}

struct Worker: ~Copyable {
  /// Bodies and tunnels are read this much at a time once a stream flows.
  static let largestWindow: Int32 = 256 * 1024
  /// The first read of an answer.
  static let headReadByteCount = 64 * 1024
  /// With more than this in connections' buffers, reads are small.
  static let tightBufferByteCount = 32 * 1024 * 1024
  /// Before the bytes that are read: room for what an answer's head gains, and for a chunk's size line.
  static let headroom = 4 * 1024
  static let pathByteCount = Snapshot.largestConfigurableHead
  /// Every byte encoded, with what a configuration may add.
  static let targetByteCount = 3 * pathByteCount + 4 * 1024
  /// What one stream may do in a row before others get their turn: this many heads, or reads of a body or tunnel that count
  /// for `bodyShare` each.
  static let largestTurn = 16
  static let bodyShare = 8
  /// 192 ms. An idle worker must advance `progress` too.
  private static let longestWait: Tick = 12

  let index: Int
  var snapshot = Snapshot.nothing
  let shared: SharedState
  let counters: WorkerCounters
  let log: AccessLog
  let mailbox: Mailbox
  let reports: ReportBox
  let peers: [PeerWorker]
  let poller: Poller
  /// The elector watches it. It advances within a batch too, since an overloaded worker may need a second for one batch.
  let progress: ProgressPage.Counter
  /// By place in the batch of events.
  let wasReadAhead: UnsafeMutablePointer<Bool>
  var listening: [ListeningPlace] = []

  var clients: Slab<ClientConnection>
  var upstreams: Slab<UpstreamConnection>
  var exchanges: Slab<Exchange>
  /// A blank exchange that all idle connections share. It is only read.
  let noExchange: UnsafeMutablePointer<Exchange>
  var timers: TimerWheel
  var buffers = BufferPool()
  var memoryWatch = MemoryWatch()
  let wire = TLSWire()
  let hub = HTTP2Hub()
  /// Connections and streams of HTTP/2 share `clients`, and neither kind takes the other's places.
  var connectionCapacity = 0
  var streamCount = 0
  /// `hub.heldByteCount` as of the last batch.
  var streamByteCount = 0
  /// Clients whose ClientHello is whole, in the order of their coming.
  var waitingHellos: ArraySlice<(token: EventToken, name: String)> = []
  /// Clients that have sent more of their handshake.
  var waitingFlights: ArraySlice<EventToken> = []
  var pipe = SplicePipe(byteCount: Worker.largestWindow)
  // By slot; as long as the snapshot's arrays, moved when those grow.
  /// Per pool.
  var tables: UnsafeMutablePointer<ServerTable>
  /// By pool.
  var retryBudgets: UnsafeMutablePointer<RetryBudget>
  /// Idle connections per server, most recently used first; `nobody` ends.
  var idleHeads: UnsafeMutablePointer<UpstreamIndex>
  /// Clients that wait for any server of a pool, and for one server only.
  var poolLists: UnsafeMutablePointer<WaitingList>
  var serverLists: UnsafeMutablePointer<WaitingList>
  /// `ForwardingText.byteCapacity` bytes per client.
  let forwardingTexts: UnsafeMutablePointer<UInt8>

  /// What is read lands here, after `headroom`; one for all connections.
  private(set) var receiveArea: UnsafeMutablePointer<UInt8>
  private var areaByteCount = 0
  private(set) var receiveByteCount = 0
  /// Heads and re-framed bodies are put together here.
  private(set) var scratch: UnsafeMutablePointer<UInt8>
  private(set) var scratchByteCount = 0
  private(set) var headScratch: HeadScratch
  private(set) var headScratchFieldCount = 0
  /// A path in the form in which routes match it, and a target that a route writes.
  let pathArea: UnsafeMutablePointer<UInt8>
  let targetArea: UnsafeMutablePointer<UInt8>
  let patternMatcher = PatternMatcher()
  /// Files that are being sent.
  var openFileCount = 0
  let openFiles = OpenFiles()
  var date = DateLine()
  var random: SeededRandom
  var sampler: ClientSampler = ClientSampler(seed: .random(in: 0 ... .max))
  let recorder: RequestRecorder

  /// As of the last batch of events.
  var now: Instant
  var tick: Tick = 0
  let start: Instant

  /// Streams with more to read whose turn was over; gone on with after the batch.
  var deferred: [EventToken] = []
  /// Connections that have had an illegal event in the present step.
  var broken: [EventToken] = []
  var nextIllegalEventLog: Tick = 0
  /// Clients that were accepted with a whole request in this tick or the last one with any, and in the one before: not
  /// registered for events, as most short connections are over before they need one. Server connections without
  /// keepalives wait here too.
  var unwatched: [EventToken] = []
  var unwatchedBefore: [EventToken] = []
  var lastLateWatch: Tick = 0
  /// Clients of this worker that wait for a server, all pools.
  var waitingCount = 0
  /// Pools whose queues are looked at after the batch.
  var dueQueues: [PoolSlot] = []
  var nextQueueLook: Tick = 0
  /// When slow starts go on; `never` while there are none.
  var nextRamp = TimerWheel.never
  var handover = Handover()
  var writerLeases: [WriterLease] = []
  var writerSerial: UInt64 = 0
  /// Nil while no client is blocked.
  var blocks: BlockFilter?
  /// Clients that linger though they were refused.
  var refusedCount = 0
  /// Where clients connected to as a proxy before us has said, by their places.
  var proxiedTo: [ClientIndex: Endpoint] = [:]
  /// Set once `stop` has come.
  var stopDeadline: Instant?
  /// See `patience`.
  var stopPatience = TimeSpan.zero
  var nextIdleLook = Instant(nanoseconds: 0)
  private let inMemory = InMemory()

  init(_ seed: WorkerSeed, progress: ProgressPage.Counter, poller: consuming Poller) {
    index = seed.index
    shared = seed.shared
    counters = seed.counters
    log = seed.log
    recorder = seed.shared.recorders[seed.index]
    mailbox = seed.mailbox
    reports = seed.reports
    peers = seed.peers
    wasReadAhead = .allocate(capacity: poller.capacity)
    wasReadAhead.initialize(repeating: false, count: poller.capacity)
    self.poller = poller
    self.progress = progress
    start = Clock.monotonic
    now = start
    random = SeededRandom(seed: UInt64(bitPattern: Clock.unixNanoseconds) ^ UInt64(seed.index) << 56)

    // Only addresses are reserved here; see `raiseCapacity`.
    let placeCount = Self.placeCount(connections: seed.connectionCeiling)
    exchanges = Slab(capacity: placeCount + 1, usableCount: 1, blank: Exchange())
    let blank = exchanges.take()
    noExchange = exchanges[blank]
    clients = Slab(capacity: placeCount, usableCount: 0, blank: ClientConnection(current: noExchange))
    upstreams = Slab(capacity: placeCount * 2, usableCount: 0, blank: UpstreamConnection())
    timers = TimerWheel(capacity: placeCount * 3, onlyReserves: true)
    forwardingTexts = ZeroPages.reserve(placeCount * ForwardingText.byteCapacity)
    pathArea = .allocate(capacity: Self.pathByteCount)
    targetArea = .allocate(capacity: Self.targetByteCount)
    // All of these get their size with the first snapshot.
    receiveArea = ZeroPages.allocate(0)
    scratch = ZeroPages.allocate(0)
    headScratch = HeadScratch(fieldCount: 1)
    idleHeads = .allocate(capacity: 1)
    tables = .allocate(capacity: 1)
    retryBudgets = .allocate(capacity: 1)
    poolLists = .allocate(capacity: 1)
    serverLists = .allocate(capacity: 1)
    dueQueues.reserveCapacity(64)
    deferred.reserveCapacity(64)
    unwatched.reserveCapacity(1024)
    unwatchedBefore.reserveCapacity(1024)
  }

  /// Takes over the first configuration and begins to accept.
  mutating func open(_ first: WorkerSwap) throws {
    try raiseCapacity(to: first.connectionCapacity)
    try poller.add(mailbox.wakeUp.descriptor.raw, .read, token: EventToken(.wakeUp, index: 0).rawValue)
    try takeOver(first)
  }

  /// Nothing is in these areas between two events.
  mutating func makeAreas(_ largestHeadByteCount: Int) {
    ZeroPages.free(receiveArea, count: areaByteCount)
    ZeroPages.free(scratch, count: scratchByteCount)
    receiveByteCount = largestHeadByteCount + Int(Self.largestWindow)
    areaByteCount = Self.headroom + receiveByteCount + Transport.surplusByteCount + 64
    receiveArea = ZeroPages.allocate(areaByteCount)
    // A head with what is added to it, and a body that is re-framed beside it.
    scratchByteCount = (receiveByteCount + Transport.surplusByteCount) * 2 + 64 * 1024
    scratch = ZeroPages.allocate(scratchByteCount)
  }

  mutating func makeHeadScratch(_ fieldCount: Int) {
    headScratch.deallocate()
    headScratch = HeadScratch(fieldCount: fieldCount)
    headScratchFieldCount = fieldCount
  }

  /// Runs until a stop is complete.
  mutating func run() {
    repeat { runPass(timeout: waitingTime()) } while !isStopped()
  }

  /// Handles one batch of events, and all work that is due after it.
  @inline(__always)  // the loop has no other caller
  mutating func runPass(timeout: TimeSpan?) {
    let count = poller.wait(timeout: timeout)
    counters.turns.pointee.increase()
    progress.advance()
    readClock()
    if !writerLeases.isEmpty { endExpiredWriterLeases() }
    if count > 1 { dropSpoiledConnections(count) }
    if count >= Self.smallestBatchReadAhead { readAhead(count) }
    var position = 0
    while position < count {
      let event = poller.event(position)
      let readiness = wasReadAhead[position] ? event.readiness.subtracting(.read) : event.readiness
      wasReadAhead[position] = false
      position &+= 1
      progress.advance()
      dispatch(EventToken(rawValue: event.token), readiness)
      if !broken.isEmpty { resetBroken() }
    }
    goOnWithDeferred()
    if handshakesWait { advanceHandshakes(eventCount: count) }
    expireDeadlines()
    if hasUnwatched { watchLate() }
    if tick >= nextRamp { advanceRamps() }
    if waitingCount > 0 && tick >= nextQueueLook { lookAtQueues() }
    if !dueQueues.isEmpty { serveDueQueues() }
    if !handover.jobs.isEmpty { advanceHandover() }
    if streamByteCount > 0 || hub.hasWork { serveSessions() }
    if tick >= memoryWatch.nextSample {
      watchMemory()
      shedSlowBodies()
      openFiles.sweep()
      sampler.beginPeriod()
    }
    if !broken.isEmpty { resetBroken() }
  }

  mutating func readClock() {
    now = Clock.monotonic
    tick = Tick(truncatingIfNeeded: (now.nanoseconds &- start.nanoseconds) / TimerWheel.tickNanoseconds)
  }

  private var hasUnwatched: Bool { !unwatched.isEmpty || !unwatchedBefore.isEmpty }

  private func waitingTime() -> TimeSpan? {
    if !deferred.isEmpty || !dueQueues.isEmpty || handshakesWait || hub.hasWork { return .zero }
    // A handover is a matter of milliseconds.
    if !handover.jobs.isEmpty { return .milliseconds(1) }
    var limit: Tick = stopDeadline == nil ? Self.longestWait : 4
    if hasUnwatched { limit = 1 }
    if waitingCount > 0 { limit = min(limit, Self.queueLookInterval) }
    if nextRamp != TimerWheel.never { limit = min(limit, Self.rampInterval) }
    return TimeSpan(nanoseconds: Int64(timers.ticksUntilNext(tick, limit: limit)) * TimerWheel.tickNanoseconds)
  }

  @inline(__always)  // once per event
  private mutating func dispatch(_ token: EventToken, _ readiness: Readiness) {
    switch token.kind {
    case .client:
      let client = clients[token.client]
      if token.isFor(client.pointee.generation) { clientIsReady(token.client, client, readiness) }
    case .server:
      let server = upstreams[token.upstream]
      if token.isFor(server.pointee.generation) { serverIsReady(token.upstream, server, readiness) }
    case .listener: acceptClients(Int(token.index))
    case .wakeUp: obey()
    }
  }

  /// Closes idle and pinned connections to servers on which something has come, before any request of the same batch can be
  /// given one: what nobody asked for would be taken for its answer.
  @inline(__always)  // once per batch
  private mutating func dropSpoiledConnections(_ count: Int) {
    var position = 0
    while position < count {
      let event = poller.event(position)
      position &+= 1
      let token = EventToken(rawValue: event.token)
      if token.kind != .server { continue }
      let server = upstreams[token.upstream]
      let isIdle = server.pointee.phase == .idle || server.pointee.phase == .pinned
      if isIdle && token.isFor(server.pointee.generation) {
        serverIsReady(token.upstream, server, event.readiness)
      }
    }
  }

  /// A stream that has had its share for now.
  mutating func deferUntilAfterBatch(_ token: EventToken) { deferred.append(token) }

  private mutating func goOnWithDeferred() {
    if deferred.isEmpty { return }
    let tokens = deferred
    deferred.removeAll(keepingCapacity: true)
    for token in tokens {
      progress.advance()
      switch token.kind {
      case .client:
        let client = clients[token.client]
        guard token.isFor(client.pointee.generation) else { continue }
        client.pointee.stream.isDeferred = false
        clientIsReady(token.client, client, .read)
      case .server:
        let server = upstreams[token.upstream]
        guard token.isFor(server.pointee.generation) else { continue }
        server.pointee.stream.isDeferred = false
        serverIsReady(token.upstream, server, .read)
      case .listener: acceptClients(Int(token.index))
      case .wakeUp: break
      }
    }
  }

  private mutating func obey() {
    for command in mailbox.takeAll() {
      progress.advance()
      switch command {
      case .availability(let server, let availability, let doubt, let isGone, let since):
        setAvailability(ServerSlot(server), availability, doubt, since)
        if isGone { moveWaiting(awayFrom: ServerSlot(server)) }
      case .quieten(let token, let addresses, let deadline, let gentleUntil):
        beginHandover(token, addresses, deadline: deadline, gentleUntil: gentleUntil)
      case .filtered(let addresses): noteFilter(addresses)
      case .endKeepAlive(let addresses): endKeepAlive(at: addresses)
      case .resume(let addresses): endHandover(addresses)
      case .sendAway(let addresses): sendAway(from: addresses)
      case .stop(let deadline): beginStop(deadline)
      case .swap(let swap):
        do throws(SystemError) { try takeOver(swap) } catch {
          reports.post(.failed("cannot listen: \(error)"), from: index)
        }
      case .resetTunnels(let server): resetTunnels(to: server)
      case .writers(let leases, let serial): take(leases, serial: serial)
      case .blocks(let filter, let isStricter, let token): take(filter, isStricter: isStricter, token: token)
      case .serve(let pool): queueIsDue(pool)
      case .closeIdle(let server, let count): closeIdle(server, atMost: count)
      case .trustChanged:
        endOutdatedSessions()
        for index in upstreams.indices where upstreams[index].pointee.stream.tls != nil {
          upstreams[index].pointee.isOutdated = true
        }
        for server in snapshot.servers.slots where snapshot.servers[server].tls != nil { closeIdleServers(server) }
      case .passwordChecked(let token, let key, let user): passwordChecked(token, key, user: user)
      case .visit(let visit): admit(visit)
      case .offerWaitingRequests(let servers): offerWaitingRequests(at: servers)
      case .findUse(let token): reports.post(.inUse(retiredInUse(), token: token), from: index)
      }
    }
  }

  /// How much to read at a time from `stream`, whose bytes go to another.
  @inline(__always)  // once per read of a body
  func room(for stream: borrowing Transport) -> Int { room(upTo: Int(stream.window)) }

  /// `most`, or less while much waits for slow readers: what is read may have to wait as well.
  @inline(__always)  // once per read
  func room(upTo most: Int) -> Int {
    let lent = buffers.lentByteCount &+ streamByteCount
    if lent <= Self.tightBufferByteCount { return most }
    return Self.tightRoom(buffered: buffers.lentByteCount, withStreams: lent)
  }
}
