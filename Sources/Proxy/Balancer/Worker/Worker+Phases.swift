// Events that change phases, and the reset of a connection that gets an illegal one. The step that raised the event still uses the
// connection, so it runs to its end in the event's target phase. The loop resets the connection after that step.

internal import Primitives
internal import Synchronization

extension Worker {
  /// A worker logs one illegal event in this time, and counts all.
  private static let illegalEventLogInterval: Tick = 10 * second

  @inline(__always)  // a comparison and a store
  mutating func changePhase(of client: Client, by event: ClientPhase.Event) {
    let before: ClientPhase = client.pointee.phase
    if !client.pointee.handle(event) { noteIllegal(event, in: before, client) }
  }

  @inline(__always)  // a comparison and a store
  mutating func changePhase(of upstream: Upstream, by event: UpstreamPhase.Event) {
    let before: UpstreamPhase = upstream.pointee.phase
    if !upstream.pointee.handle(event) { noteIllegal(event, in: before, upstream) }
  }

  @inline(never)
  private mutating func noteIllegal(_ event: ClientPhase.Event, in phase: ClientPhase, _ client: Client) {
    if client.pointee.isOpen { broken.append(EventToken(ClientIndex(client - clients.base), client)) }
    countIllegal("\(event) in phase \(phase) of a client connection")
  }

  @inline(never)
  private mutating func noteIllegal(_ event: UpstreamPhase.Event, in phase: UpstreamPhase, _ upstream: Upstream) {
    if upstream.pointee.isOpen { broken.append(EventToken(UpstreamIndex(upstream - upstreams.base), upstream)) }
    countIllegal("\(event) in phase \(phase) of a server connection")
  }

  private mutating func countIllegal(_ description: String) {
    shared.illegalEvents.pointee.wrappingAdd(1, ordering: .relaxed)
    guard tick >= nextIllegalEventLog else { return }
    nextIllegalEventLog = tick &+ Self.illegalEventLogInterval
    let message: String = "illegal event \(description): the connection is reset; please report this bug"
    reports.post(.illegalEvent(message), from: index)
  }

  /// Runs only between steps, when no caller holds a connection.
  @inline(never)
  mutating func resetBroken() {
    while let token: EventToken = broken.popLast() {
      if let client = client(for: token) { resetBroken(token.client, client) }
      if let upstream = upstream(for: token) { resetBroken(token.upstream, upstream) }
    }
  }

  private mutating func resetBroken(_ index: ClientIndex, _ client: Client) {
    if client.pointee.exchange.notes.isUnderWay { client.pointee.exchange.notes.ending = .internalError }
    endSession(client, .internalError)
    closeClient(index, client, abortively: true)
  }

  private mutating func resetBroken(_ index: UpstreamIndex, _ upstream: Upstream) {
    if upstream.pointee.phase == .idle { return dropIdle(index, upstream) }
    if upstream.pointee.session != nil { return carrierFailed(index, upstream, .closed) }
    let place: ClientIndex = upstream.pointee.client
    if place.exists, clients[place].pointee.upstream == index || clients[place].pointee.pinned == index {
      resetBroken(place, clients[place])
    } else {
      closeServer(index, upstream, abortively: true)
    }
  }
}
