// One check of one server, from connect to verdict: a small state machine on a non-blocking socket, or a script. The thread
// that runs the checks owns the poller; this only says what came of what it was told.

package import Control
internal import HTTP1
internal import HTTP2
package import Health
package import Kernel
package import Primitives
internal import ProxyProtocol
internal import TLS

package struct HealthProbe {
  /// Of an answer this much is looked at.
  static let largestAnswerByteCount = 64 * 1024

  let kind: HealthCheckConfiguration.Kind
  /// The words of the check, without a PROXY header.
  let message: [UInt8]
  /// Of a tcp check, behind the first.
  let steps: [HealthCheckConfiguration.Step]
  var stepIndex = 0
  private let proxyHeader: ProxyHeaderVersion?
  /// The client in the PROXY header. Nil: the header calls the connection our own.
  package var proxiedSource: IPAddress?
  let tls: ServerTLS?
  /// With the default name, if `tls` has that of `check.host`. Servers may accept only one of them, so the checks alternate
  /// until one has passed.
  private let defaultTLS: ServerTLS?
  private var usesDefaultName = true
  private var hasPassed = false
  private let speaksHTTP2: Bool
  package let timeout: TimeSpan
  let address: SocketAddress
  private let pattern: BodyPattern?
  private let redis: RedisQuestion?
  private var sentinels: SentinelRound?
  let scripts: ScriptRuns
  private let sockets: CheckSockets
  /// What a script gets to know.
  let environment: [String]

  /// Among `sockets`; -1 while no check runs on a connection.
  private var place: Int32 = -1
  var run: ScriptRun?
  var session: CheckSession?
  private var stream: CheckStream?
  /// One that was killed and may not have ended yet, and when that was.
  var killed: (run: ScriptRun, at: Instant)?
  package internal(set) var deadline = Instant.distantFuture
  var started = Instant(nanoseconds: 0)
  private var isConnected = false
  /// Header and message of the present connection.
  var request: [UInt8] = []
  private var sentCount = 0
  /// The server has closed its side.
  private var hasEnded = false
  var received: [UInt8] = []
  /// Of the response to the present check by HTTP.
  package private(set) var status: Int?

  package init(
    _ server: ServerConfiguration, _ pool: PoolConfiguration, _ pattern: BodyPattern? = nil,
    redis: RedisQuestion? = nil,
    scripts: ScriptRuns, sockets: CheckSockets
  ) {
    self.pattern = pattern
    self.scripts = scripts
    self.sockets = sockets
    let check = pool.check
    let endpoint = Endpoint(address: server.endpoint.address, port: check.port ?? server.endpoint.port)
    kind = check.kind
    steps = check.laterSteps
    tls = pool.tlsOfCheck(server)
    var withoutHost = pool
    withoutHost.check.kind = .none
    defaultTLS = withoutHost.tlsOfCheck(server)
    speaksHTTP2 = if case .grpc = check.kind { true } else { pool.protocol == .h2 && endpoint == server.endpoint }
    timeout = check.timeout
    address = SocketAddress(endpoint)
    // A port of its own is taken for one that only the checks use.
    proxyHeader = check.port == nil ? server.proxyHeader : nil
    if case .script = check.kind {
      environment = [
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "AFLOAT_POOL=\(pool.name)",
        "AFLOAT_SERVER=\(server.name)", "AFLOAT_ADDRESS=\(endpoint.address)", "AFLOAT_PORT=\(endpoint.port)",
      ]
    } else {
      environment = []
    }
    let login: DatabaseLogin? = check.login
    self.redis =
      redis
      ?? (login?.database == .redis
        ? RedisQuestion(login?.role == nil ? .life : .role, user: login?.user, password: login?.password?.text) : nil)
    if let asked: DatabaseLogin.Sentinels = login?.sentinels {
      sentinels = SentinelRound(asked, about: server, in: pool, tls: tls, scripts: scripts, sockets: sockets)
    }
    switch check.kind {
    case .none, .script: message = []
    case .login: message = self.redis?.message ?? []
    case .tcp(let send, _): message = send
    case .udp, .dns: message = check.kind.datagram?.send ?? []
    case .database(let database, let user): message = DatabaseGreeting(database, user: user).message
    case .grpc(let service):
      message = GRPCHealth.request(
        service: service, host: server.host ?? pool.authority(of: server, port: endpoint.port))
    case .http(let path, let method, let host, _):
      let own = check.headers
      let usual = [FieldText(name: "User-Agent", value: "afloat-check"), FieldText(name: "Accept", value: "*/*")]
      let fields = usual.filter { field in !own.contains { $0.name.lowercased() == field.name.lowercased() } } + own
      let head =
        "\(method) \(path) HTTP/1.1\r\nHost: \(host ?? server.host ?? pool.authority(of: server, port: endpoint.port))\r\n"
        + fields.map { "\($0.name): \($0.value)\r\n" }.joined() + "Connection: close\r\n\r\n"
      message = Array(head.utf8)
    }
  }

  /// Whether both say the same, of the same server.
  package func asks(as other: HealthProbe) -> Bool {
    message == other.message && steps == other.steps && proxyHeader == other.proxyHeader && tls == other.tls
      && defaultTLS == other.defaultTLS && speaksHTTP2 == other.speaksHTTP2
      && sentinels?.question == other.sentinels?.question
  }

  package var isRunning: Bool { place >= 0 || run != nil }

  /// It runs on a thread of its own, so it needs room among `ScriptRuns`.
  package var isScript: Bool {
    switch kind {
    case .script: true
    case .login: redis == nil
    default: false
    }
  }

  package var stage: CheckStage {
    if case .script = kind { return .script }
    if run != nil { return .response(isStatusWrong: false) }
    guard isRunning, isConnected else { return .connection }
    if session?.isEstablished == false { return .handshake }
    switch kind {
    case .tcp(_, []) where steps.isEmpty: return session == nil ? .connection : .handshake
    case .http(_, _, _, let expected):
      return .response(isStatusWrong: status.map { seen in !expected.status.contains { $0.contains(seen) } } ?? false)
    default: return .response(isStatusWrong: false)
    }
  }

  package func elapsed(now: Instant) -> TimeSpan { isRunning ? now - started : .zero }

  /// Starts a check; an outcome if it failed at once.
  package mutating func start(now: Instant) -> CheckOutcome? {
    if case .script(let path) = kind { return start(path, now) }
    switch kind {
    case .http, .grpc: stream = speaksHTTP2 ? CheckStream(asking: message, isSecure: tls != nil, sockets) : nil
    case .udp, .dns: return sendDatagram(now)
    case .login(let login):
      if let unread = login.passwords.first(where: { $0.text == nil }) {
        return .notMade("the password file \(unread.path) is unusable")
      }
      if login.needsLibrary { return start(login, now) }
      sentinels?.start(now: now)
    case .none, .tcp, .script, .database: break
    }
    let message = stream?.frames() ?? message
    request = tls == nil ? message : []
    if let tls = usesDefaultName ? defaultTLS : tls {
      session = CheckSession(SecureServer(tls, speaksHTTP2: speaksHTTP2), saying: message, sockets, records: &request)
      if session == nil { return .failure("TLS: cannot load the tls.ca or tls.certificate file") }
    }
    let result = sockets.connect(to: address, speaks: tls == nil && (!message.isEmpty || proxyHeader != nil))
    if result < 0 {
      let words = StreamSocket.words(for: -result)
      return StreamSocket.isExhausted(result)
        ? .notMade("cannot open a connection: \(words)") : Self.noConnection(-result)
    }
    place = result
    // The kernel has chosen our address by now, whether the other side has answered or not.
    if let proxyHeader, let local = StreamSocket.localAddress(sockets.descriptor(place)) {
      let source = Endpoint(address: proxiedSource ?? local.address, port: local.port)
      let destination = Endpoint(address: address.address, port: address.port)
      let write = proxiedSource == nil ? ProxyHeader.bytesOfOwn(_:from:to:) : ProxyHeader.bytes(_:source:destination:)
      request = write(proxyHeader, source, destination) + request
    }
    started = now
    deadline = now + timeout
    isConnected = false
    stepIndex = 0
    sentCount = 0
    received = []
    hasEnded = false
    return nil
  }

  private mutating func sendDatagram(_ now: Instant) -> CheckOutcome? {
    var result = sockets.connectDatagrams(to: address)
    if result >= 0 {
      (place, started, deadline, isConnected) = (result, now, now + timeout, true)
      guard let error = DatagramSocket.send(message, from: sockets.descriptor(place), to: address) else { return nil }
      close()
      result = -error.code
    }
    return StreamSocket.isExhausted(result)
      ? .notMade("cannot send a datagram: \(StreamSocket.words(for: -result))") : Self.noConnection(-result)
  }

  private func receiveDatagram(with expected: [UInt8], _ now: Instant, _ memory: ProbeMemory) -> CheckOutcome? {
    let count = StreamSocket.receive(sockets.descriptor(place), memory.area, ProbeMemory.readByteCount)
    if count == StreamSocket.wouldBlock { return nil }
    if count < 0 {
      return StreamSocket.isRefused(Int32(count)) ? .failure("port unreachable") : Self.noConnection(Int32(-count))
    }
    let response: ArraySlice<UInt8> = ArraySlice(Text(start: memory.area, count: count))
    if case .dns(let name) = kind {
      return DNSReply.outcome(of: response, to: message, name: name, took: Self.words(now - started))
    }
    return Self.contains(response, expected)
      ? .success("answered in \(Self.words(now - started))") : unexpected(response)
  }

  /// Has `poller` tell under `token` when `advance` has something to do, until `close`; of a script by way of them all.
  package func watch(_ poller: borrowing Poller, _ token: UInt64) throws(SystemError) {
    try sentinels?.watch(poller, token)
    guard let run else { return try sockets.watch(place, poller, token) }
    try scripts.watch(poller)
    run.watch(token)
  }

  package mutating func close() {
    if let run {
      scripts.end(run)
      if case .script = kind { killed = run.isOver ? nil : (run, Clock.monotonic) }
    }
    sentinels?.close()
    run = nil
    if place >= 0 {
      // Where nothing was said that could be lost, or all has been said, no end has to be waited for.
      var saysNothing = false
      if case .tcp(_, let expect) = kind { saysNothing = request.isEmpty && expect.isEmpty }
      session?.end(sockets.descriptor(place))
      sockets.end(place, abortively: saysNothing || hasEnded)
    }
    session = nil
    stream = nil
    place = -1
    deadline = .distantFuture
    received = []
    status = nil
  }

  /// This one checks the same server from now on, with no run of its own yet: what is left of `other`'s is still the only one.
  package mutating func succeed(_ other: HealthProbe) {
    killed = other.killed
    if tls == other.tls && defaultTLS == other.defaultTLS { usesDefaultName = other.usesDefaultName }
  }

  package mutating func putOff(_ span: TimeSpan) { deadline = deadline + span }

  private static func noConnection(_ code: Int32) -> CheckOutcome {
    let words = StreamSocket.words(for: code)
    return StreamSocket.isUnreachable(code) ? .silence(words) : .failure(words)
  }

  /// The deadline has passed.
  package func timedOut() -> CheckOutcome { sentinels?.timedOut(own: ownTimeout()) ?? ownTimeout() }

  private func ownTimeout() -> CheckOutcome {
    if case .script(let path) = kind {
      return .failure("script \(path) did not finish within \(Self.words(timeout))\(run?.words ?? "")")
    }
    if run != nil { return .silence("no response within \(Self.words(timeout))") }
    if case .udp(_, nil) = kind { return .success("no ICMP error within \(Self.words(timeout))") }
    if isConnected, session?.isEstablished == false {
      return .silence("no TLS handshake within \(Self.words(timeout))")
    }
    if !received.isEmpty {
      if case .tcp = kind { return unexpected(received[...]) }
      let known: String = status.map { "status \($0), but " } ?? ""
      return .silence("\(known)the response is incomplete after \(Self.words(timeout))")
    }
    return .silence(
      "\(isConnected ? "no response" : "no connection") within \(Self.words(timeout))\(isConnected ? stepWords : "")")
  }

  /// The socket is ready for something, or the script has ended; an outcome once there is one.
  package mutating func advance(_ readiness: Readiness, now: Instant, _ memory: ProbeMemory) -> CheckOutcome? {
    if case .script(let path) = kind { return run.flatMap { outcome($0, path, now) } }
    if let run { return outcome(run, "", now) }
    guard let sentinels else { return advanceSocket(readiness, now, memory) }
    return sentinels.advance(now: now, memory) { advanceSocket(.read, now, memory) }
  }

  private mutating func advanceSocket(_ readiness: Readiness, _ now: Instant, _ memory: ProbeMemory) -> CheckOutcome? {
    let descriptor = sockets.descriptor(place)
    // Where something is sent that tells as well.
    if !isConnected, request.isEmpty {
      let code = StreamSocket.pendingError(descriptor)
      if code != 0 { return Self.noConnection(code) }
      // What comes may still be of the check before on this socket.
      if !StreamSocket.isConnected(descriptor) { return nil }
      isConnected = true
    }
    if let failure = send() { return failure }
    if sentCount < request.count { return nil }
    if case .tcp(_, let expect) = kind, expect.isEmpty, session == nil {
      return .success("connected in \(Self.words(now - started))")
    }
    // An event of its own tells when something comes.
    if !request.isEmpty && !readiness.isReadable && !readiness.isOver { return nil }
    switch kind {
    case .none, .script: return .success("not checked")
    case .udp(_, let expect): return receiveDatagram(with: expect ?? [], now, memory)
    case .dns: return receiveDatagram(with: [], now, memory)
    case .tcp: return receive(readiness, memory) { probe, ended in probe.judge(ended, now) }
    case .database(let database, let user):
      return receive(readiness, memory) { probe, ended in
        DatabaseGreeting(database, user: user).outcome(
          of: probe.received, ended: ended, took: Self.words(now - probe.started))
      }
    case .login:
      return receive(readiness, memory) { probe, _ in
        probe.redis?.outcome(of: probe.received, took: Self.words(now - probe.started))
      }
    case .http, .grpc:
      let judge = AnswerJudge(kind: kind, pattern: pattern, memory: memory)
      var seen: Int?
      let outcome = receive(readiness, memory) { probe, ended in
        judge.outcome(of: probe.received, ended: ended, took: Self.words(now - probe.started), status: &seen)
      }
      status = seen ?? status
      if case .success? = outcome { hasPassed = true }
      if outcome != nil && !hasPassed { usesDefaultName.toggle() }
      return outcome
    }
  }

  /// Sends as much of the request as the socket takes; an outcome if that fails.
  mutating func send() -> CheckOutcome? {
    let descriptor = sockets.descriptor(place)
    while sentCount < request.count {
      let rest = request.count - sentCount
      let sent = request.withUnsafeBufferPointer {
        StreamSocket.send(descriptor, $0.baseAddress! + sentCount, rest)
      }
      if sent == StreamSocket.wouldBlock { return nil }
      if sent < 0 { return Self.noConnection(Int32(-sent)) }
      sentCount += sent
      isConnected = true
    }
    return nil
  }

  private mutating func receive(
    _ readiness: Readiness, _ memory: ProbeMemory, _ judge: (borrowing HealthProbe, _ ended: Bool) -> CheckOutcome?
  ) -> CheckOutcome? {
    let descriptor = sockets.descriptor(place)
    for _ in 0..<Self.largestAnswerByteCount {
      let count = StreamSocket.receive(descriptor, memory.area, ProbeMemory.readByteCount)
      if count == StreamSocket.wouldBlock {
        // Who waits for an acknowledgement before it says the rest gets it.
        if !received.isEmpty { StreamSocket.acknowledgeAtOnce(descriptor) }
        return nil
      }
      if count < 0 { return .failure(StreamSocket.words(for: Int32(-count))) }
      let bytes = Text(start: memory.area, count: count)
      let content = session?.open(bytes, records: &request) ?? bytes
      if let stream { received += stream.answer(in: content) } else { received += content }
      hasEnded = count == 0 || session?.hasEnded == true
      if let session {
        let failure = send()
        if session.hasFailed || hasEnded && !session.isEstablished { return .failure(session.failure) }
        if let failure { return failure }
        if !session.isEstablished { continue }
      }
      if let frames = stream?.frames(), !frames.isEmpty { request += session?.seal(frames) ?? frames }
      if let fault = stream?.fault(hasEnded: hasEnded) { return .failure(fault) }
      // A server may close right behind a whole answer, and then takes no acknowledgement.
      if let failure = takeSteps(), stream == nil { return failure }
      if let outcome = judge(self, hasEnded) {
        // The end comes with the answer, as a rule. Where it was there before, a short read was all before it.
        if !hasEnded {
          hasEnded =
            readiness.hasPeerClosed && count < ProbeMemory.readByteCount
            || StreamSocket.receive(descriptor, memory.area, ProbeMemory.readByteCount) == 0
        }
        return outcome
      }
      if hasEnded || received.count >= Self.largestAnswerByteCount { break }
    }
    return .failure("the response ended early or exceeds \(Self.largestAnswerByteCount / 1024) KiB")
  }

  static func words(_ span: TimeSpan) -> String {
    let microseconds = span.nanoseconds / 1_000
    if microseconds < 1_000 { return "\(microseconds) µs" }
    if microseconds < 1_000_000 { return "\(microseconds / 1_000) ms" }
    return microseconds % 1_000_000 == 0 ? "\(microseconds / 1_000_000) s" : "\(microseconds / 1_000) ms"
  }
}
