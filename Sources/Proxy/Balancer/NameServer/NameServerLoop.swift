// The name server's thread: questions over UDP in batches, and those that wait for a sign of life of the site that they get.

internal import DNS
internal import Kernel
internal import Primitives

final class NameServerLoop {
  /// Further questions are answered at once, so that waiting never limits the rate.
  private static let mostHeld = 64
  private static let sweepInterval = TimeSpan.milliseconds(250)

  enum Source: UInt64 {
    case mail, datagrams, listener, stream
    func token(_ raw: Int32) -> UInt64 { rawValue << 32 | UInt64(raw) }
  }

  private struct Held {
    let query: [UInt8]
    let socket: Int32
    let source: SocketAddress
    let came: Instant
  }

  private let server: NameServer
  let poller: Poller
  private var batch = ReplyBatch()
  private var limiter = ResponseLimiter(key: UInt64.random(in: .min ... .max))
  private var rateLimit: Int?
  private var sockets: [Int32] = []
  private var held: [Held] = []
  /// The agent has been asked for proof since the last table.
  private var wantsProof = false
  /// A datagram waits no longer, since its resolver would count a time-out and turn to the dead site. It is sent to TCP instead.
  private var proofTime = TimeSpan.zero
  /// A question of this moment has waited in vain, so older proof sends every further datagram to TCP at once.
  private var unprovenSince = Instant(nanoseconds: .min)
  private(set) var table: ZoneTable?
  var tally = NameServer.Tally()
  var streams: [Int32: QuestionStream] = [:]
  /// Sockets that are not watched until the next sweep, for lack of descriptors or memory.
  var resting: [(raw: Int32, source: Source)] = []
  let scratch = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: Response.largestByteCount)

  init(server: NameServer) throws(SystemError) {
    self.server = server
    poller = try Poller(capacity: 64)
    try poller.add(server.wakeUp.descriptor.raw, .read, token: Source.mail.token(0))
  }

  /// Runs as long as the process.
  func run() {
    var nextSweep = Clock.boot
    while true {
      let untilSweep = streams.isEmpty && resting.isEmpty ? nil : Self.sweepInterval
      let untilLate = held.first.map { max(min($0.came + proofTime - Clock.boot, Self.sweepInterval), .zero) }
      let count = poller.wait(timeout: untilLate ?? untilSweep)
      var hasMail = false
      for index in 0..<count {
        let token = poller.event(index).token
        let raw = Int32(truncatingIfNeeded: token)
        switch Source(rawValue: token >> 32) {
        case .datagrams: answerBatch(raw)
        case .listener: accept(raw)
        case .stream: serve(stream: raw)
        case .mail, nil: hasMail = true
        }
      }
      // Mail may close sockets, so it comes after their events.
      if hasMail { take(server.takeMail()) }
      let now = Clock.boot
      if let oldest = held.first, hasMail || now - oldest.came >= proofTime { answerHeld(now) }
      if hasMail || now >= nextSweep {
        nextSweep = now + Self.sweepInterval
        sweepStreams(now)
      }
      server.publish(tally)
    }
  }

  private func take(_ mail: NameServer.Mail) {
    if let next = mail.table {
      (table, rateLimit, proofTime, wantsProof) = (next, mail.rateLimit, mail.proofTime, false)
    }
    guard let next = mail.sockets else { return }
    for raw in sockets {
      // The agent holds the same sockets, so closing alone would leave them in the poller.
      poller.remove(raw)
      StreamSocket.close(raw)
    }
    (sockets, held, resting) = (next, [], [])
    for (place, raw) in sockets.enumerated() { watch(raw, as: place % 2 == 0 ? .datagrams : .listener) }
    if sockets.isEmpty { for raw in streams.keys { close(stream: raw) } }
  }

  func watch(_ raw: Int32, as source: Source) {
    do { try poller.add(raw, .read, token: source.token(raw)) } catch { resting.append((raw, source)) }
  }

  private func answerBatch(_ raw: Int32) {
    let count = batch.receive(from: raw)
    guard let table else { return }
    // The clock is read after the questions, so a stalled thread answers nothing from an ended lease.
    let now = Clock.boot
    for index in 0..<count {
      let (query, source) = batch[index]
      // Echo, daytime, quote, chargen and time answer every datagram, so one forged question would start an endless exchange.
      if source.port <= 37, [0, 7, 13, 17, 19, 37].contains(source.port) {
        tally.ignored += 1
        continue
      }
      let verdict = rateLimit.map { limiter.judge(source.address, perSecond: $0, now: now) } ?? .answer
      if verdict != .answer { tally.limited += 1 }
      if verdict == .drop { continue }
      let way = verdict == .answer ? Response.Way.datagram : .truncated
      guard let response = respond(table, to: query, by: way, now: now, into: batch.room(index)) else {
        tally.ignored += 1
        continue
      }
      if verdict == .answer, held.count < Self.mostHeld, awaitsProof(response, since: now) {
        held.append(Held(query: Array(query), socket: raw, source: source, came: now))
        continue
      }
      if verdict == .answer { tally.count(response) }
      batch.reply(to: index, byteCount: response.byteCount)
    }
    batch.send(from: raw)
  }

  private func respond(
    _ table: ZoneTable, to query: UnsafeBufferPointer<UInt8>, by way: Response.Way, now: Instant,
    into out: UnsafeMutableBufferPointer<UInt8>
  ) -> Response? {
    let response = table.respond(to: query, by: way, now: now, into: out)
    guard let provenAt = response?.provenAt, provenAt < unprovenSince else { return response }
    var truncated = table.respond(to: query, by: .truncated, now: now, into: out)
    truncated?.provenAt = nil
    return truncated
  }

  /// A site that has died just before the question must not be the answer, which would be cached for the whole TTL.
  func awaitsProof(_ response: Response, since came: Instant) -> Bool {
    guard let provenAt = response.provenAt, provenAt < came else { return false }
    if !exchange(&wantsProof, with: true) { server.reports.post(.proofWanted, from: 0) }
    return true
  }

  private func answerHeld(_ now: Instant) {
    guard let table else { return }
    held = held.filter { question in
      if now - question.came >= proofTime { unprovenSince = max(unprovenSince, question.came) }
      guard
        let response = question.query.withUnsafeBufferPointer({
          respond(table, to: $0, by: .datagram, now: now, into: scratch)
        })
      else { return false }
      if awaitsProof(response, since: question.came) { return true }
      tally.count(response)
      DatagramSocket.send(scratch.prefix(response.byteCount), from: question.socket, to: question.source)
      return false
    }
  }
}
