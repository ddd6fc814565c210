// What a pool's configuration says beyond who its servers are, as the workers read it: what its hash is taken of, who waits
// and for how long, who stands in, and when another server is asked.

internal import Balancing
internal import Control
internal import HTTP1
internal import Primitives

enum HashKind: UInt8 {
  case none, source, header, cookie, uri

  /// Of something in the request's head.
  @inline(__always) var isOfRequest: Bool {
    switch self {
    case .none, .source: false
    case .header, .cookie, .uri: true
    }
  }
}

struct PoolTerms {
  var slowStart = TimeSpan.zero
  var hash = HashKind.none
  /// Of the header, in lower case, or of the cookie.
  var hashName = Text.empty
  var queueSize: Int32 = 0
  var queueTimeout: Tick = 1
  /// Slot of the pool that stands in when no server is up; `nobody`: none.
  var standIn = PoolSlot.nobody
  /// What clients get while no server is up.
  var sorry = SorrySite.none
  var retryCauses = RetryCauses()
  /// A bit per `RequestMethod`: may be sent a second time.
  var retryMethods: UInt16 = 0
  /// The same, of those that get a new connection where a kept one has been closed.
  var methodsOverNew: UInt16 = 0
  /// A bit per status from 500 on; 563 is the last that fits, beyond what servers say.
  var retryStatuses: UInt64 = 0
  /// 0: a server that took no connection is not tried again.
  var retryPause: Tick = 0
  var sameServerAttempts: UInt8 = 0
  /// A request that reached no server gets the answer for a pool that is down, not 502.
  var isDownWhenUnreachable = false
  var cookieIsSetByServer = false
  var portOffset: Int?
  var speaksHTTP2 = false
  /// One of the next two holds, so that other pools pay for a single test.
  var isLeased = false
  /// No server is chosen after the pool's entry in `SharedState.leaseEnds`.
  var isLeasedToSite: Bool = false
  var hasOneWriter: Bool = false
  var fencesBackups: Bool = false
  /// With `fencesBackups`: in mode tcp, regular servers lose their sessions while backups take the clients.
  var fencesReplacedServers: Bool = false
  var queueFull = Text.empty
  var queueLate = Text.empty
  var errorPages = UnsafeBufferPointer<LocalPage>(start: nil, count: 0)
  var intercepted = UnsafeBufferPointer<ClosedRange<Int>>(start: nil, count: 0)

  init() {}

  init(_ pool: PoolConfiguration, standIn: Int, _ memory: RecordMemory) {
    slowStart = pool.slowStart
    queueSize = Int32(clamping: pool.queue.size)
    queueTimeout = Snapshot.ticks(pool.queue.timeout)
    self.standIn = PoolSlot(standIn)
    errorPages = memory.pages(pool.errorPages)
    intercepted = memory.keep(pool.interceptErrors)
    sorry = SorrySite(pool, memory)
    cookieIsSetByServer = pool.cookieSetByServer
    portOffset = pool.portOffset
    hasOneWriter = pool.balance == .one
    isLeased = pool.leasedTo != nil || hasOneWriter
    isLeasedToSite = pool.leasedTo != nil
    fencesBackups = pool.onFailback == .reset
    fencesReplacedServers = fencesBackups && pool.onDown == .reset
    speaksHTTP2 = pool.protocol == .h2
    if case .hash(let subject) = pool.balance {
      switch subject {
      case .source: hash = .source
      case .uri: hash = .uri
      case .header(let name): (hash, hashName) = (.header, memory.text(name.lowercased()))
      case .cookie(let name): (hash, hashName) = (.cookie, memory.text(name))
      }
    }
    for cause in pool.retry.on {
      switch cause {
      case .connect: retryCauses.insert(.connect)
      case .reusedConnection: retryCauses.insert(.reusedConnection)
      case .lostConnection: retryCauses.insert(.lostConnection)
      case .timeout: retryCauses.insert(.timeout)
      }
    }
    for method in pool.retry.methods { retryMethods |= Self.bit(of: method) }
    if retryCauses.contains(.reusedConnection) && pool.retry.attempts > 0 { methodsOverNew = retryMethods }
    for status in pool.retry.status where (500..<564).contains(status) { retryStatuses |= 1 << UInt64(status - 500) }
    retryPause = pool.retry.pause.map(Snapshot.ticks) ?? 0
    sameServerAttempts = UInt8(clamping: pool.retry.sameServer)
    isDownWhenUnreachable = pool.whenUnreachable == 503
    if retryStatuses != 0 { retryCauses.insert(.status) }
    let wait = "\(pool.queue.timeout.milliseconds) ms"
    queueFull = memory.text(
      "every server of pool \(pool.name) has reached max_connections, and \(pool.queue.size) requests are already queued"
    )
    queueLate = memory.text(
      "every server of pool \(pool.name) has reached max_connections, and none became free within \(wait)")
  }

  private static func bit(of method: String) -> UInt16 {
    let found: RequestMethod =
      switch method {
      case "GET": .get
      case "HEAD": .head
      case "OPTIONS": .options
      case "TRACE": .trace
      case "PUT": .put
      case "DELETE": .delete
      // Nothing else is safe to repeat, whatever the agent says.
      default: .other
      }
    if found == .other { return 0 }
    return bit(of: found)
  }

  static func bit(of method: RequestMethod) -> UInt16 { 1 &<< UInt16(method.rawValue) }

  func mayRepeat(_ method: RequestMethod) -> Bool { retryMethods & Self.bit(of: method) != 0 }

  @inline(__always)  // once per request
  func repeatsOverNew(_ method: RequestMethod) -> Bool { methodsOverNew & Self.bit(of: method) != 0 }

  func retries(status: Int32) -> Bool {
    status >= 500 && status < 564 && retryStatuses &>> UInt64(truncatingIfNeeded: status &- 500) & 1 == 1
  }
}

extension PoolConfiguration {
  /// Its one server is another site. No pool of the file has such a name.
  var isDetour: Bool { name.contains("@") }
}
