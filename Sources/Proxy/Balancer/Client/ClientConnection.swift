// A client's connection, or one of its streams of HTTP/2, as a worker's slab holds it.

internal import HTTP1
internal import HTTP2
internal import Kernel
internal import Primitives

/// A file or a last good copy on its way to a client.
struct SentFile {
  /// Without a descriptor: none, or the copy of the exchange's layers.
  var source = OpenFile()
  /// How often the kernel was asked for what comes next and did not have it in memory yet.
  var lookCount: UInt8 = 0
  /// The connection's deadline is for the next look.
  var waitsForDisk = false
  var offset: Int64 = 0
  var end: Int64 = 0
  /// How the exchange ends when all of it has been sent.
  var ending = Ending.none
}

struct ClientConnection: SlabItem {
  var generation: UInt32 = 0
  var nextFree: Int32 = -1
  /// `nobody` while no request is with a server.
  var upstream = UpstreamIndex.nobody
  /// The same, of the connection that the client has signed in on, while no request is on it; `nobody`: there is none.
  var pinned = UpstreamIndex.nobody
  /// The first of the idle connections that began with this connection's PROXY header: Worker+Kept.swift.
  var kept = UpstreamIndex.nobody
  /// Of a stream: its connection, which outlives it.
  var carrier = ClientIndex.nobody
  /// The first of the connections of HTTP/2 to servers that carry this client's requests now.
  var upstreamCarriers = UpstreamIndex.nobody
  var listener: Int32 = -1
  private(set) var phase: ClientPhase = .closed
  var isOpen: Bool { phase != .closed }
  /// Another request may follow on this connection.
  var keepsAlive = true
  /// It asked for no end, and we make one: its next request may be on its way.
  var expectsMore = false
  /// A request came before the answer to the one before it had ended: what the client has not read yet may be several answers.
  var sendsAhead = false
  /// It lingers while the balancer stops or its address leaves the node: it gets less time.
  var isHurried = false
  /// It was over a limit of connections, has been told so, and counts for `Worker.refusedCount` instead.
  var isRefused = false
  /// Its local address is about to leave the node: the next answer is its last.
  var isLeaving = false
  /// It is leaving, and was connected before that began.
  var wasThereBefore = false
  var isTrusted = false
  /// The balancer itself fetches a page, and `port` is the visit's number.
  var visit: Visit.Purpose?
  var isVisit: Bool { visit != nil }
  /// Its port speaks TLS.
  var endsTLS = false
  /// It is in `Worker.waitingFlights`.
  var awaitsTurn = false
  /// It speaks TLS to us, or to the proxy that told us of it.
  var isSecure = false
  /// A part of a head has come, and its deadline runs.
  var headHasBegun = false
  /// A head has been complete on this connection.
  var hasServed = false
  /// Of a carrier: only our GOAWAY can still be on its way, so a client that has vanished holds nothing up.
  var hasAllAnswers = false
  var hasForwardingText = false
  var keptCount: UInt8 = 0
  /// Whether it counts in the table of connections per source.
  var isCountedBySource = false
  var waitingPlace = WaitingPlace.nowhere
  /// The server whose list it is in, if it waits for one server only.
  var waitingServer = ServerSlot.nobody
  var waitingPool = PoolSlot.nobody
  var previousWaiting = ClientIndex.nobody
  var nextWaiting = ClientIndex.nobody
  /// Of the monotonic clock, in nanoseconds; 0 while it is in no list.
  var waitingSince: Int64 = 0
  /// The same, of the first part of a head that is not whole; 0: there is none.
  var headSince: Int64 = 0
  /// The server that the last request of this connection went to; `nobody` before the first.
  var lastServer = ServerSlot.nobody
  /// When the connection was accepted, its last answer ended, or it began to linger. During a body: when its last whole KiB came.
  var idleSince: Tick = 0
  /// Bytes dropped while lingering.
  var droppedByteCount: Int32 = 0
  var forwardingText: ForwardingText?
  var file = SentFile()
  var address = IPAddress.anyV4
  var port: UInt16 = 0
  /// The port that it was accepted on.
  var localPort: UInt16 = 0
  var stream = Transport()
  /// Bytes that the client sent of its body or took of its answer since its deadline was last put off.
  var progress: Int32 = 0
  /// Between two exchanges this is `Worker.noExchange`.
  var current: UnsafeMutablePointer<Exchange>
  /// In the phase `carrier`.
  var session: HTTP2Session?

  var exchange: Exchange {
    unsafeAddress { UnsafePointer(current) }
    nonmutating unsafeMutableAddress { current }
  }

  /// Returns false for an illegal event, which leaves a free place blank. Call it through `Worker.changePhase`.
  @inline(__always)
  mutating func handle(_ event: ClientPhase.Event) -> Bool {
    let (target, isLegal) = phase.transition(event)
    if isLegal || isOpen { phase = target }
    return isLegal
  }
}
