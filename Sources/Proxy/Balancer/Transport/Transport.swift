// The lowest layer of a connection: a socket with or without TLS, or a stream of HTTP/2, and the bytes that wait on either side of
// it. Every byte of a connection passes here, so the layers above need not know which of the three it is.

internal import HTTP1
internal import HTTP2
internal import Kernel
internal import TLS

enum ReadOutcome {
  case bytes(Int)
  /// Nothing now; an event tells when there is.
  case blocked
  /// The peer has ended its direction.
  case ended
  case failed
}

/// One socket. Read and write first, wait for readiness only after the kernel has said no: the descriptor is registered
/// once, edge-triggered, for everything.
struct Transport {
  /// Reads for a stream start with this much and grow while the other side keeps up.
  static let smallestWindow: Int32 = 16 * 1024
  /// Streams that fill reads of half of this are spliced from here on: two copies saved are worth a third call.
  static let splicedWindow: Int32 = 64 * 1024

  var tls: TLSSession?
  /// It stands in for the socket: there is no descriptor then, and no TLS.
  var http2: HTTP2Stream?
  var descriptor: Int32 = -1
  /// How much is read at a time when bytes are passed on.
  var window = Transport.smallestWindow
  /// More may be there to read: the last read filled its room, or an event said so.
  var mayRead = false
  var isRegistered = false
  /// The end of the peer's direction has been announced or read.
  var peerClosed = false
  /// The peer marks bytes as urgent: the kernel ends a read before each such byte, whatever is behind it.
  var hasUrgentData = false
  /// The end of the peer's direction has been read.
  var hasEnded = false
  /// A send was told that the connection broke off: what is read as the end is none.
  var isBrokenOff = false
  /// The peer has closed its socket without close_notify, so its stream may be incomplete.
  var isCut = false
  /// Its FIN came with its close_notify, so it waits for none in reply.
  var hasLeft = false
  /// The socket has been reset or hung up, so it delivers nothing more.
  var isOver = false
  /// We have ended our direction.
  var hasShutDown = false
  /// A packet was saved at the connection's start, and so the kernel delays its next ACK by 40 ms.
  var delaysACK = false
  /// Bytes that the kernel had still to bring to the peer when that was last noted.
  var undelivered: Int32 = 0
  var unsent = UnsentLimit()
  var receiveLimit = ReceiveLimit()
  var probation = SenderProbation()
  /// In the worker's list of streams to go on with after the batch.
  var isDeferred = false
  /// Read, but not yet taken by the layer above.
  var input = Buffer()
  /// `input` starts a message that has not been looked at: it may be whole, so nothing is read before that. Otherwise a
  /// peer that sends many messages at once would have all of them held.
  var inputIsUntried = false
  /// Not yet taken by the kernel.
  var output = Buffer()

  /// `destination` has space for `surplusByteCount` more than `room`.
  @inline(__always)  // one per read on the hot path; the result stays in registers
  mutating func read(into destination: UnsafeMutablePointer<UInt8>, room: Int, _ pool: inout BufferPool) -> ReadOutcome
  {
    if let tls { return read(tls, into: destination, room: room, &pool) }
    if let http2 { return read(http2, into: destination, room: room) }
    return receive(destination, room)
  }

  /// Reads into `input`. False if nothing came: an end or a failure shows again at the next read.
  mutating func readAhead(area: UnsafeMutablePointer<UInt8>, room: Int, _ pool: inout BufferPool) -> Bool {
    if !input.isEmpty || !output.isEmpty { return false }
    mayRead = true
    switch read(into: area, room: room, &pool) {
    case .bytes(let count):
      holdNext(area, count, &pool)
      return true
    case .failed: isBrokenOff = true
    case .blocked, .ended: break
    }
    return false
  }

  /// The socket's own bytes.
  @inline(__always)
  mutating func receive(_ destination: UnsafeMutablePointer<UInt8>, _ room: Int) -> ReadOutcome {
    noteRead(StreamSocket.receive(descriptor, destination, room), room)
  }

  /// More is expected of the peer. With Nagle's algorithm it sends that only once its last bytes are acknowledged.
  @inline(__always)  // nearly always one compare
  mutating func acknowledge() {
    guard delaysACK, !peerClosed else { return }
    delaysACK = false
    StreamSocket.acknowledgeAtOnce(descriptor)
  }

  /// Whether bytes, or the end, wait to be read. Nothing is taken.
  var hasInput: Bool { inputIsUntried || holdsPartOfRecord || http2?.hasInput ?? StreamSocket.hasInput(descriptor) }
  var isDelivered: Bool { StreamSocket.undelivered(descriptor) == 0 }

  /// Takes bytes and drops them, which costs no copy.
  mutating func drop(atMost room: Int) -> ReadOutcome { noteRead(StreamSocket.drop(descriptor, room), room) }

  @inline(__always)
  private mutating func noteRead(_ count: Int, _ room: Int) -> ReadOutcome {
    if count > 0 {
      // A short read means drained, unless the end is to be read after it or the read stopped at urgent data.
      if count < room && !peerClosed && !hasUrgentData { mayRead = false }
      return .bytes(count)
    }
    mayRead = false
    if receiveLimit.isAhead { noteDry() }
    if count == 0 && !isBrokenOff {
      peerClosed = true
      hasEnded = true
      return .ended
    }
    return count == StreamSocket.wouldBlock ? .blocked : .failed
  }

  /// Sends behind what waits already; the rest waits in `output`. False when the connection is broken.
  @inline(__always)  // one per message on the hot path
  mutating func write(_ bytes: UnsafePointer<UInt8>, _ count: Int, _ pool: inout BufferPool) -> Bool {
    if let tls { return write(tls, bytes, count, &pool) }
    return send(bytes, count, &pool)
  }

  /// As `write`. With `bodyFollows`, a plain socket sends the head in one packet with the next bytes.
  mutating func writeHead(_ bytes: UnsafePointer<UInt8>, _ count: Int, bodyFollows: Bool, _ pool: inout BufferPool)
    -> Bool
  {
    bodyFollows && isPlainSocket ? sendStart(bytes, count, &pool) : write(bytes, count, &pool)
  }

  /// For bytes that the caller keeps: returns how many were taken, or nil when the connection is broken.
  @inline(__always)  // one per request
  mutating func offer(_ bytes: UnsafePointer<UInt8>, _ count: Int, _ pool: inout BufferPool) -> Int? {
    if let tls { return write(tls, bytes, count, &pool) ? count : nil }
    let sent = put(bytes, count)
    return isBroken(sent) ? nil : max(0, sent)
  }

  /// Sends a part of a file; `ended` means the file's end. Unless the socket is plain, `area` is scratch memory of `count` bytes.
  mutating func sendFile(
    _ file: Int32, at offset: Int64, _ count: Int, area: UnsafeMutablePointer<UInt8>, _ pool: inout BufferPool
  ) -> ReadOutcome {
    if !output.isEmpty { return .blocked }
    let moved = isPlainSocket ? send(file: file, at: offset, count) : ServedFile.read(file, area, count, at: offset)
    if moved <= 0 { return moved == 0 ? .ended : moved == StreamSocket.wouldBlock ? .blocked : .failed }
    return isPlainSocket || write(area, moved, &pool) ? .bytes(moved) : .failed
  }

  private mutating func send(file: Int32, at offset: Int64, _ count: Int) -> Int {
    willSend(count)
    let sent = ServedFile.send(file, at: offset, count, to: descriptor)
    willSend(max(0, sent) - count)
    if sent == StreamSocket.wouldBlock { noteFull() }
    return sent
  }

  /// The result is that of send(2).
  @inline(__always)  // one per message on the hot path
  private func put(_ bytes: UnsafePointer<UInt8>, _ count: Int) -> Int {
    if let http2 { return put(http2, bytes, count) }
    return StreamSocket.send(descriptor, bytes, count)
  }

  var isPlainSocket: Bool { tls == nil && http2 == nil }

  /// As `write`, of the socket's own bytes.
  @inline(__always)
  mutating func send(_ bytes: UnsafePointer<UInt8>, _ count: Int, _ pool: inout BufferPool) -> Bool {
    willSend(count)
    if !output.isEmpty {
      pool.append(bytes, count, to: &output)
      return true
    }
    let sent = put(bytes, count)
    if sent == count { return true }
    return keepRest(sent, bytes, count, &pool)
  }

  @inline(never)
  private mutating func keepRest(
    _ sent: Int, _ bytes: UnsafePointer<UInt8>, _ count: Int, _ pool: inout BufferPool
  ) -> Bool {
    if isBroken(sent) { return false }
    noteFull()
    noteUndelivered()
    let taken = max(0, sent)
    pool.append(bytes + taken, count - taken, to: &output)
    return true
  }

  /// As `send`, for bytes that share their packet with the next ones or with the FIN. The kernel waits 200 ms for those.
  mutating func sendStart(_ bytes: UnsafePointer<UInt8>, _ count: Int, _ pool: inout BufferPool) -> Bool {
    guard http2 == nil, output.isEmpty else { return send(bytes, count, &pool) }
    willSend(count)
    let sent = StreamSocket.sendStart(descriptor, bytes, count)
    return sent == count || keepRest(sent, bytes, count, &pool)
  }

  /// Sends what waits; the buffer goes back when all is gone. False when the connection is broken.
  mutating func flush(_ pool: inout BufferPool) -> Bool {
    if output.isEmpty { return true }
    let sent = put(output.bytes, output.count)
    if sent < 0 { return !isBroken(sent) }
    output.start &+= Int32(truncatingIfNeeded: sent)
    if output.isEmpty {
      pool.give(&output)
      if hasShutDown { endOutput() }
    }
    noteUndelivered()
    return true
  }

  /// To be said when the kernel takes no more, or has all there is: from then on it shows whether the peer takes anything.
  mutating func noteUndelivered() {
    undelivered = http2.map { Int32(clamping: $0.unsentByteCount) } ?? StreamSocket.undelivered(descriptor)
  }

  /// What the peer has taken since the last look, in bytes: the socket need not have become writable for that, which takes a
  /// good part of a large buffer.
  mutating func takeDelivered() -> Int32 {
    let before = undelivered
    noteUndelivered()
    return before &- undelivered
  }

  /// Whether a turn may bring anything new.
  var hasMore: Bool { mayRead || inputIsUntried }

  /// Whether the next message, or the end, may be there.
  var hasNext: Bool { mayRead || hasEnded || !input.isEmpty }

  /// Keeps a beginning that is of no use without more; it comes first in the next `takeInput`.
  mutating func hold(_ bytes: UnsafePointer<UInt8>, _ count: Int, _ pool: inout BufferPool) {
    if count > 0 { pool.append(bytes, count, to: &input) }
  }

  /// Keeps what came behind the present message.
  mutating func holdNext(_ bytes: UnsafePointer<UInt8>, _ count: Int, _ pool: inout BufferPool) {
    if count == 0 { return }
    pool.append(bytes, count, to: &input)
    inputIsUntried = true
  }

  /// Moves what was held to `destination`; returns the byte count.
  @inline(__always)  // nearly always nothing is held, and then it is one compare
  mutating func takeInput(_ destination: UnsafeMutablePointer<UInt8>, _ pool: inout BufferPool) -> Int {
    let count = input.count
    if count == 0 { return 0 }
    inputIsUntried = false
    destination.update(from: input.bytes, count: count)
    pool.give(&input)
    return count
  }

  /// A stream that fills its reads may read more at a time. What the receiver leaves is kept, so this is also what a slow
  /// receiver costs; `Worker.tightBufferByteCount` bounds the sum.
  mutating func growWindow(readCount: Int, largest: Int32) {
    if probation.noteRead(readCount) { reviewProbation() }
    // A stream of HTTP/2 that makes chunks keeps room for the longest size line, so its full reads are a little short.
    let spareByteCount: Int = http2 == nil ? 0 : ChunkEncoding.maximumSizeLineByteCount
    if readCount &+ spareByteCount >= Int(window) && window < largest { window &*= 2 }
  }

  /// Whether a send's result says that the connection is of no more use.
  private mutating func isBroken(_ sent: Int) -> Bool {
    if sent >= 0 || sent == StreamSocket.wouldBlock { return false }
    if StreamSocket.isBrokenOff(sent) { isBrokenOff = true }
    return true
  }

  /// Whether bytes that go to another stream as they are are worth a splice.
  @inline(__always)
  func isSpliced(to receiver: borrowing Transport) -> Bool {
    window < Self.splicedWindow ? false : receiver.isPlainSocket && input.isEmpty && isPlainSocket
  }

  /// A stream of small messages goes back to being copied.
  mutating func noteSpliced(_ count: Int, largest: Int32) {
    if count < Int(Self.smallestWindow) { window /= 2 } else { growWindow(readCount: count, largest: largest) }
  }

  /// Ends our direction behind `output`, once. Without `isWhole` a peer of TLS gets no close_notify.
  mutating func shutDown(_ pool: inout BufferPool, isWhole: Bool = true) {
    if hasShutDown { return }
    if isWhole { announceEnd(&pool, finFollows: true) }
    hasShutDown = true
    if output.isEmpty { endOutput() }
  }

  private func endOutput() {
    if let http2 { http2.endOutput() } else { StreamSocket.shutdownWriting(descriptor) }
  }

  mutating func close(_ pool: inout BufferPool, abortively: Bool) {
    if !abortively && !isCut && !hasLeft { announceEnd(&pool, finFollows: true) }
    tls?.deallocate()
    tls = nil
    http2.take()?.release(abortively: abortively)
    pool.give(&input)
    pool.give(&output)
    if descriptor >= 0 {
      if abortively { StreamSocket.closeAbortively(descriptor) } else { StreamSocket.close(descriptor) }
    }
    descriptor = -1
  }
}
