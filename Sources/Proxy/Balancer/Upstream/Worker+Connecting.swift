// A new connection to a server, until it can carry a request: TCP, the PROXY header, then TLS. All share the time to connect,
// and so do the settings of HTTP/2.

internal import Kernel
internal import Primitives
internal import ProxyProtocol
internal import TLS

extension Worker {
  /// A socket that is connected or about to be, or a negative error number.
  func beginConnecting(to address: SocketAddress, delaysACK: Bool) -> Int32 {
    let raw = StreamSocket.open(v4: address.isV4)
    if raw < 0 { return raw }
    StreamSocket.sendWithoutDelay(raw)
    if delaysACK { StreamSocket.acknowledgeLater(raw) }
    return StreamSocket.connect(raw, to: address)
  }

  /// Whether bytes are ready to carry the last ACK of TCP's handshake. Without any, the server would wait 200 ms for that ACK.
  func speaksFirst(to server: ServerSlot, for client: Client) -> Bool {
    client.pointee.phase != .tunnel || !client.pointee.stream.input.isEmpty || snapshot.servers[server].tls != nil
      || snapshot.servers[server].proxyHeader != nil
      || client.pointee.stream.tls == nil && client.pointee.stream.hasInput
  }

  /// Keepalives take four system calls. A connection for a single use often ends within a tick, so `watchLate` turns them on.
  mutating func scheduleKeepalives(_ index: UpstreamIndex, for client: Client) {
    if client.pointee.phase == .tunnel || !snapshot.servers[upstreams[index].pointee.server].isReused {
      unwatched.append(EventToken(index, upstreams[index]))
    } else {
      beginKeepalives(upstreams[index])
    }
  }

  func beginKeepalives(_ upstream: Upstream) {
    let seconds = snapshot.pools[snapshot.servers[upstream.pointee.server].pool].keepalive
    if seconds > 0 { StreamSocket.keepAlive(upstream.pointee.stream.descriptor, after: seconds) }
  }

  @inline(never)
  mutating func connectHasEnded(_ index: UpstreamIndex, _ upstream: Upstream, _ readiness: Readiness) {
    if readiness.isReadable || readiness.isOver { upstream.pointee.stream.mayRead = true }
    if upstream.pointee.stream.tls != nil { return shakeHands(index, upstream) }
    let code = readiness.isOver ? StreamSocket.pendingError(upstream.pointee.stream.descriptor) : 0
    if code != 0 || readiness.hasError {
      serverFailed(index, upstream, StreamSocket.isRefused(code) ? .refused : .connect)
      return
    }
    guard readiness.isWritable else { return }
    let client = upstream.pointee.client
    if let version = snapshot.servers[upstream.pointee.server].proxyHeader,
      !sendProxyHeader(version, clients[client], upstream)
    {
      serverFailed(index, upstream, .connect)
      return
    }
    guard let server = snapshot.servers[upstream.pointee.server].tls else { return upstreamIsOpen(index, upstream) }
    if let session = shared.vault.connect(
      to: server.takeUnretainedValue(), name: tlsName(of: upstream), resumes: true, wire)
    {
      session.speaksFirst = upstream.pointee.session != nil || clients[client].pointee.phase != .tunnel
      upstream.pointee.stream.begin(session, area: receiveStart, &buffers)
    }
    shakeHands(index, upstream)
  }

  private mutating func shakeHands(_ index: UpstreamIndex, _ upstream: Upstream) {
    let hasRead = upstream.pointee.stream.mayRead
    switch upstream.pointee.stream.shakeHands(area: receiveStart, &buffers) {
    case .goesOn: if hasRead { upstream.pointee.stream.acknowledge() }
    case .complete: upstreamIsOpen(index, upstream)
    case .failed:
      let client = clients[upstream.pointee.client]
      if client.pointee.phase == .tunnel { client.pointee.exchange.notes.ending = .serverHandshakeFailed }
      if followsHost(upstream.pointee.server) { excuseHandshake(upstream) }
      serverFailed(index, upstream, .handshake)
    }
  }

  mutating func upstreamIsOpen(_ index: UpstreamIndex, _ upstream: Upstream) {
    if upstream.pointee.session != nil {
      changePhase(of: upstream, by: .http2Connected)
      return carrierIsReady(index, upstream, .write)
    }
    let client = upstream.pointee.client
    noteConnected(clients[client])
    // A stream opens once the server's settings have arrived.
    if upstream.pointee.stream.http2 != nil && !upstream.pointee.isReused { noteNameServed(by: upstream) }
    if clients[client].pointee.phase == .tunnel {
      changePhase(of: upstream, by: .tunnelConnected)
      StreamSocket.keepUrgentData(upstream.pointee.stream.descriptor)
      tunnelIsConnected(client, clients[client])
      return
    }
    changePhase(of: upstream, by: .connected)
    // The time to connect is over; now the client's for its body, or the server's for its answer.
    if clients[client].pointee.phase == .body {
      awaitBody(client, clients[client])
    } else {
      awaitAnswer(client, clients[client])
    }
    let generation = upstream.pointee.generation
    serverTakesMore(index, upstream)
    if upstream.pointee.generation == generation && upstream.pointee.stream.hasMore { readServer(index, upstream) }
  }

  /// Tells the server of its client before any other byte. False if the socket did not take the whole header.
  private mutating func sendProxyHeader(_ version: ProxyHeaderVersion, _ client: Client, _ upstream: Upstream) -> Bool {
    let source = Endpoint(address: client.pointee.address, port: client.pointee.port)
    let place = connection(of: upstream.pointee.client)
    var destination = proxiedTo[place]
    if destination == nil, let local = StreamSocket.localAddress(clients[place].pointee.stream.descriptor) {
      destination = Endpoint(address: local.address, port: local.port)
    }
    guard let destination else { return false }
    let header = ProxyHeader.bytes(version, source: source, destination: destination)
    return upstream.pointee.stream.offer(header, header.count, &buffers) == header.count
  }
}
