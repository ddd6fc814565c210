// The start of clients' connections that speak TLS. The ClientHello is collected first: its name chooses the certificate or, where
// TLS is passed through, the pool. Then the client waits for its turn, so that a storm of handshakes does not hold up requests.

internal import HTTP2
internal import Kernel
internal import Primitives
internal import TLS

extension Worker {
  /// Handshakes get about as much of a pass of the loop as its events have had, and one step at least.
  private static let handshakeNanosecondsPerEvent: Int64 = 5_000

  @inline(never)
  mutating func readHello(_ index: ClientIndex, _ client: Client) {
    while true {
      let hello = ClientHello(client.pointee.stream.input.text)
      if hello != .incomplete { return take(hello, index, client) }
      if !client.pointee.stream.mayRead { return }
      switch client.pointee.stream.read(into: receiveStart, room: ClientHello.largestByteCount, &buffers) {
      case .bytes(let count): client.pointee.stream.hold(receiveStart, count, &buffers)
      case .blocked: return
      case .ended where !client.pointee.endsTLS: return openTunnel(index, client, name: "")
      case .ended, .failed: return giveUpHandshake(index, client, .handshakeFailed)
      }
    }
  }

  private mutating func take(_ hello: ClientHello, _ index: ClientIndex, _ client: Client) {
    switch hello {
    case .complete(let name) where client.pointee.endsTLS:
      changePhase(of: client, by: .helloParsed)
      waitingHellos.append((EventToken(index, client), name))
    case .complete(let name): openTunnel(index, client, name: name)
    case .notTLS where !client.pointee.endsTLS: openTunnel(index, client, name: "")
    case .notTLS
    where snapshot.listeners[Int(client.pointee.listener)].isHTTP && client.pointee.stream.input.bytes[0] &- 65 < 26:
      beginExchange(client)
      noteCutOffHead(client)
      client.pointee.keepsAlive = false
      client.pointee.exchange.notes.ending = .handshakeFailed
      counters.listeners[Int(client.pointee.listener)].refused.increase()
      answer(index, client, status: 400, "this port speaks TLS: use https://")
    case .notTLS, .malformed, .incomplete: giveUpHandshake(index, client, .handshakeFailed)
    }
  }

  /// Later flights wait too: after a HelloRetryRequest, or with certificates, they cost as much as the first.
  mutating func awaitTurn(_ index: ClientIndex, _ client: Client) {
    if client.pointee.stream.tls == nil || client.pointee.awaitsTurn { return }
    client.pointee.awaitsTurn = true
    waitingFlights.append(EventToken(index, client))
  }

  var handshakesWait: Bool { !waitingHellos.isEmpty || !waitingFlights.isEmpty }

  /// After a batch of `eventCount` events. Handshakes that have begun go before new ones.
  @inline(never)
  mutating func advanceHandshakes(eventCount: Int) {
    let end = Clock.monotonic + TimeSpan(nanoseconds: Int64(eventCount) * Self.handshakeNanosecondsPerEvent)
    repeat {
      progress.advance()
      if let token = waitingFlights.popFirst() {
        let client = clients[token.client]
        guard token.isFor(client.pointee.generation) else { continue }
        client.pointee.awaitsTurn = false
        shakeHands(token.client, client)
      } else if let (token, name) = waitingHellos.popFirst(), token.isFor(clients[token.client].pointee.generation) {
        answerHello(token.client, clients[token.client], name)
      }
    } while handshakesWait && Clock.monotonic < end
    // Clients that have left must not pile up behind those that wait.
    if waitingHellos.count > 2 * clients.usableCount {
      waitingHellos.removeAll { [clients] in !$0.token.isFor(clients[$0.token.client].pointee.generation) }
    }
  }

  private mutating func answerHello(_ index: ClientIndex, _ client: Client, _ name: String) {
    if client.pointee.stream.peerClosed { return giveUpHandshake(index, client, .handshakeFailed) }
    guard let listener = snapshot.listeners[Int(client.pointee.listener)].tls?.pointee.listener,
      let session = shared.vault.accept(on: listener, name: name, worker: self.index, wire)
    else { return giveUpHandshake(index, client, .noCertificate) }
    client.pointee.stream.begin(session, area: receiveStart, &buffers)
    shakeHands(index, client)
  }

  private mutating func shakeHands(_ index: ClientIndex, _ client: Client) {
    guard let session = client.pointee.stream.tls else { return }
    switch client.pointee.stream.shakeHands(area: receiveStart, &buffers) {
    case .goesOn: break
    case .failed:
      let ending: Ending =
        switch session.refusal {
        case nil: .handshakeFailed
        case .missing: .certificateMissing
        case .outOfDate: .certificateOutOfDate
        case .revoked: .certificateRevoked
        case .noRevocationList: .noRevocationList
        case .untrusted: .certificateRefused
        }
      giveUpHandshake(index, client, ending)
    case .complete:
      let listener = Int(client.pointee.listener)
      if session.isResumed {
        counters.listeners[listener].resumedHandshakes.increase()
      } else {
        counters.listeners[listener].fullHandshakes.increase()
      }
      client.pointee.isSecure = true
      guard snapshot.listeners[listener].isHTTP else { return openTunnel(index, client, name: session.name) }
      if session.speaksHTTP2 { return becomeCarrier(index, client) }
      changePhase(of: client, by: .handshakeCompleted)
      client.pointee.idleSince = tick
      timers.set(index, tick &+ snapshot.listeners[listener].requestHead)
      readClient(index, client)
    }
  }

  /// Where TLS is passed through, a silent client may speak a protocol in which the server begins.
  mutating func handshakeIsLate(_ index: ClientIndex, _ client: Client) {
    if !client.pointee.endsTLS && client.pointee.stream.input.isEmpty { return openTunnel(index, client, name: "") }
    giveUpHandshake(index, client, .handshakeLate)
  }

  private mutating func giveUpHandshake(_ index: ClientIndex, _ client: Client, _ ending: Ending) {
    // Checks of other balancers connect and say nothing.
    let isSilent = client.pointee.phase == .hello && client.pointee.stream.input.isEmpty
    if !isSilent { noteDropped(client, ending) }
    if client.pointee.stream.tls != nil && ending != .handshakeLate {
      // A reset would destroy the alert that tells the client why.
      beginLinger(index, client)
    } else {
      closeClient(index, client, abortively: ending == .noCertificate)
    }
  }

  // MARK: Other terms for clients' certificates

  /// Ends the connections that were let in under other terms, each after its present answer.
  @inline(never)
  mutating func endOutdatedSessions() {
    let policies = snapshot.listeners.map { [shared] in
      $0.tls.map { shared.vault.clientPolicies(of: $0.pointee.listener) } ?? (asked: 0, other: 0)
    }
    for index in clients.indices {
      let client = clients[index]
      guard client.pointee.isOpen else { continue }
      let listener = Int(client.pointee.listener)
      let (asked, other) = policies[listener]
      // Where certificates are required, a plain port passes nothing to a server.
      let isOutdated =
        secureSession(of: client).map { $0.clientPolicy != asked && $0.clientPolicy != other }
        ?? (client.pointee.exchange.pool.exists
          && snapshot.listeners[listener].tls?.pointee.requiresCertificates == true)
      guard isOutdated else { continue }
      closeAfterAnswer(client)
      switch client.pointee.phase {
      case .carrier: client.pointee.session?.finishFarewell()
      case .head where !client.pointee.headHasBegun: finishClosing(index, client)
      case .head, .handshake: closeClient(index, client, abortively: false)
      case .body, .waiting, .tunnel:
        // A tunnel has no last answer, and a call of gRPC need not have one. A request that waits for admission may become either.
        guard
          client.pointee.phase == .tunnel || client.pointee.exchange.isCall
            || client.pointee.exchange.layers?.pointee.head.isEmpty == false
            || client.pointee.exchange.wantsUpgrade && !client.pointee.exchange.headIsSent
        else { break }
        client.pointee.exchange.notes.ending = .termsChanged
        closeClient(index, client, abortively: true)
      case .closed, .proxyHeader, .hello, .file, .closing, .lingering: break
      }
    }
  }
}
