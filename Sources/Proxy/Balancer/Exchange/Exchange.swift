// One request with its answer, or one tunnel: its route, its retries, and the state of its body. Exchanges have a slab of their own,
// so an idle connection pays for none.

internal import Balancing
internal import HTTP1

/// One request and its answer.
struct Exchange: SlabItem {
  var generation: UInt32 = 0
  var nextFree: Int32 = -1
  /// The request as it goes to the server: head and, if small, body. Kept until an answer begins, to be sent again
  /// if it is safe. After that it is empty; see `retireRequest`.
  var request = Buffer()
  /// How much of `request` has been sent on the present connection.
  var requestSentCount: Int32 = 0
  /// Bytes of the body that were not put into `request` have gone out: it cannot be sent again.
  var isPastHolding = false
  /// No more of the request will be sent: the server does not take it.
  var bodyIsDropped = false
  /// The client has broken off or spoiled its body while the response waited for it. `notes.ending` says how.
  var bodyIsBroken = false
  var method = RequestMethod.other
  var isOldVersion = false
  var wantsUpgrade = false
  /// It signs in the connection that it goes over, not itself alone.
  var signsIn = false
  /// A call of gRPC to servers of HTTP/2. Either side may be quiet for as long as in a tunnel.
  var isCall = false
  var setsCookie = false
  /// The first byte of an answer, perhaps an interim one, has come.
  var answerHasBegun = false
  /// The head of the final answer has been sent to the client.
  var headIsSent = false
  /// Since when the server has to wait until the client has taken what came of the answer; 0: it does not.
  var heldSince: Tick = 0
  /// It had to for a second or more.
  var wasHeldUp = false
  /// The server has taken nothing of the body for the client's timeout, and the rest of its own runs.
  var serverHasExtraTime = false
  /// The client sends its body when it is told to go on.
  var awaitsContinue = false
  /// One side of the tunnel was cut off at the client's `idleSince`, and the other still takes its last bytes.
  var deliversBeforeReset = false
  var interimCount: UInt8 = 0
  var retries = RetryState()
  var bodyFraming = BodyFraming.none
  /// Of a counted body: bytes still to come. Of a chunked one: content bytes so far.
  var bodyByteCount: Int64 = 0
  var chunkedBody = ChunkedBody()
  // Servers and pools by their slots: places in a pool change with the configuration.
  /// Where it goes; `nobody`: nowhere, it is answered here.
  var pool = PoolSlot.nobody
  /// Of its listener's; -1: none.
  var route: Int32 = -1
  /// The key for a pool that hashes a header, a cookie or the URI.
  var hashKey: UInt64 = 0
  /// Where the value of Host stands in `request`; looked for only where servers have a Host of their own.
  var host = ByteRange.empty
  /// The client's Host while a server's stands in its place.
  var originalHost = Buffer()
  /// Servers that failed this request.
  var tried = TriedServers()
  /// The server of the client's affinity cookie; `nobody` without a cookie, `unknown` for a foreign one.
  var cookieServer = ServerSlot.nobody
  var notes = ExchangeNotes()
  /// Nil unless the request uses an optional feature.
  var layers: Layers?
}

extension Worker {
  /// The slab has a place for each connection and each stream, and those have one exchange at a time.
  @inline(__always)  // once per request
  mutating func beginExchange(_ client: Client) {
    endExchange(client)
    let place = exchanges.take()
    client.pointee.current = exchanges[place]
    client.pointee.progress = 0
  }

  @inline(__always)  // once per request
  mutating func endExchange(_ client: Client) {
    if client.pointee.current == noExchange { return }
    dropRequest(client)
    if let layers = client.pointee.exchange.layers { endLayers(client, layers) }
    exchanges.give(Handle(client.pointee.current - exchanges.base))
    client.pointee.current = noExchange
  }
}
