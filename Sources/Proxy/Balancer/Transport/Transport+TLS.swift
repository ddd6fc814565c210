// The TLS half of a transport. A read decrypts all that it has received, so readiness means the same as for a plain socket.
// `input` holds plaintext and `output` ciphertext.

internal import Kernel
internal import TLS

enum HandshakeStep {
  case goesOn, complete, failed
}

extension Transport {
  /// A read may bring this much more than it was asked for.
  static let surplusByteCount = TLSSession.carryByteCount
  /// Ciphertext without any content in one read; more ends the connection.
  private static let largestBarrenByteCount = 256 * 1024
  /// Plaintext per send, which stays in the processor's cache.
  private static let sealedByteCount = 256 * 1024
  private static let quietReadByteCount = 8 * 1024

  @inline(never)
  mutating func read(
    _ session: TLSSession, into destination: UnsafeMutablePointer<UInt8>, room: Int, _ pool: inout BufferPool
  ) -> ReadOutcome {
    let area = session.wire.area
    let room = min(room, TLSWire.areaByteCount)
    var barren = 0
    while case .open = session.status, barren < Self.largestBarrenByteCount {
      mayRead = true
      let outcome = receive(area, room)
      guard case .bytes(let received) = outcome else {
        if case .ended = outcome { isCut = true }
        return outcome
      }
      let count = open(session, Text(start: area, count: received), into: destination, &pool)
      if count > 0 { return .bytes(count) }
      if !mayRead { return .blocked }
      barren &+= received
    }
    mayRead = false
    guard case .ended = session.status else { return .failed }
    hasEnded = true
    return .ended
  }

  private mutating func open(
    _ session: TLSSession, _ ciphertext: Text, into destination: UnsafeMutablePointer<UInt8>, _ pool: inout BufferPool
  ) -> Int {
    let wasEstablished: Bool = session.isEstablished
    let count = session.open(ciphertext, into: destination)
    let holdsFlight = !wasEstablished && session.sendsContentNext(hasReceivedContent: count > 0)
    // The flight would have carried the ACK.
    if holdsFlight { delaysACK = true }
    // A broken socket shows at the next read.
    _ = sendRecords(session, &pool, moreFollows: holdsFlight)
    if case .open = session.status { return count }
    hasLeft = peerClosed
    // No event will tell of an end that has been received already.
    peerClosed = true
    mayRead = true
    return count
  }

  @inline(never)
  mutating func write(_ session: TLSSession, _ bytes: UnsafePointer<UInt8>, _ count: Int, _ pool: inout BufferPool)
    -> Bool
  {
    for start in stride(from: 0, to: count, by: Self.sealedByteCount) {
      guard session.seal(bytes + start, min(Self.sealedByteCount, count &- start)), sendRecords(session, &pool) else {
        return false
      }
    }
    return true
  }

  private mutating func sendRecords(_ session: TLSSession, _ pool: inout BufferPool, moreFollows: Bool = false) -> Bool
  {
    let records = session.wire.takeOutput()
    guard let bytes = records.baseAddress, !records.isEmpty else { return true }
    return moreFollows ? sendStart(bytes, records.count, &pool) : send(bytes, records.count, &pool)
  }

  /// Sends close_notify behind `output`, unless the stream has been cut short.
  mutating func announceEnd(_ pool: inout BufferPool, finFollows: Bool = false) {
    guard let tls, !hasShutDown else { return }
    tls.end()
    _ = sendRecords(tls, &pool, moreFollows: finFollows)
  }

  // MARK: Handshakes

  /// From here on the socket speaks TLS, and the bytes in `input` are its first records. `area` is scratch memory.
  mutating func begin(_ session: TLSSession, area: UnsafeMutablePointer<UInt8>, _ pool: inout BufferPool) {
    tls = session
    let count = open(session, input.text, into: area, &pool)
    pool.give(&input)
    inputIsUntried = false
    holdNext(area, count, &pool)
  }

  /// Content that comes with the handshake's end is kept in `input`.
  mutating func shakeHands(area: UnsafeMutablePointer<UInt8>, _ pool: inout BufferPool) -> HandshakeStep {
    guard let tls, flush(&pool) else { return .failed }
    if mayRead && !tls.isEstablished {
      switch read(tls, into: area, room: Int(Self.smallestWindow), &pool) {
      case .bytes(let count): holdNext(area, count, &pool)
      case .blocked: break
      case .ended where tls.isEstablished: mayRead = true
      case .ended, .failed: return .failed
      }
    }
    return tls.isEstablished ? .complete : .goesOn
  }

  // MARK: Idle connections

  /// Whether a server has sent no content and no end. Late tickets are taken; after false the connection is of no more use.
  mutating func hasNoContent(_ pool: inout BufferPool) -> Bool {
    guard let tls else { return !hasInput }
    let outcome = read(tls, into: tls.wire.area + Self.quietReadByteCount, room: Self.quietReadByteCount, &pool)
    return if case .blocked = outcome { true } else { false }
  }

  /// Whether a request may be sent: the beginning of a record may be that of content.
  mutating func isQuiet(_ pool: inout BufferPool) -> Bool { hasNoContent(&pool) && !holdsPartOfRecord }

  var holdsPartOfRecord: Bool { tls?.holdsPartOfRecord ?? false }
}
