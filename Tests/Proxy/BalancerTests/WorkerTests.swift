// A real worker on loopback. The test's own thread runs its loop, pass by pass, between the moves of clients and servers.

import Control
import Kernel
import Primitives
import Synchronization
import Testing

@testable import Balancer

private final class Rig {
  /// A worker that waits for the kernel gets this many passes of 5 ms.
  private static let largestPassCount = 4_000

  var worker: Worker
  /// These own memory that the worker uses.
  private let plane: DataPlane
  private let page: ProgressPage
  private let serverSocket: Int32
  private let (web, tcp): (Endpoint, Endpoint)

  init() throws {
    let (web, tcp, server) = (try Self.listen(), try Self.listen(), try Self.listen())
    (self.web, self.tcp, serverSocket) = (web.endpoint, tcp.endpoint, server.raw)
    var plane = try DataPlane(Self.configuration(web: web.endpoint, tcp: tcp.endpoint, server: server.endpoint))
    var registry = ServerRegistry(now: Clock.monotonic, seed: 1)
    let seed = try plane.start(sockets: [web.raw, tcp.raw], descriptorLimit: 1_024, registry: &registry)[0]
    let page = try ProgressPage()
    var worker = Worker(seed, progress: page.counter(of: 0), poller: try Poller(capacity: 64))
    try worker.open(seed.first)
    (self.plane, self.page) = (plane, page)
    self.worker = worker
  }

  deinit {
    for place in worker.listening { StreamSocket.close(place.raw) }
    StreamSocket.close(serverSocket)
  }

  private static func listen() throws -> (raw: Int32, endpoint: Endpoint) {
    let loopback = IPAddress("127.0.0.1")!
    var list = try ListeningSocket.open(Endpoint(address: loopback, port: 0), .init(count: 1))
    let raw = list.takeFirst()!.release()
    return (raw, Endpoint(address: loopback, port: StreamSocket.localAddress(raw)!.port))
  }

  private static func configuration(web: Endpoint, tcp: Endpoint, server: Endpoint) -> BalancerConfiguration {
    func pool(_ name: String, limit: Int? = nil) -> PoolConfiguration {
      let servers = ["a", "b"].map { ServerConfiguration(name: $0, endpoint: server, maximumConnections: limit) }
      var pool = PoolConfiguration(
        name: name, balance: .roundRobin, affinity: .none, servers: servers, check: .init(kind: .none))
      pool.retry.status = [503]
      return pool
    }
    func route(_ name: String, _ action: RouteConfiguration.Action) -> RouteConfiguration {
      var route = RouteConfiguration(name: name, action: action)
      route.match.pathPrefixes = ["/\(name)"]
      return route
    }
    var http = ListenerConfiguration(name: "web", mode: .http, bind: [web], pool: "app")
    http.routes = [
      route("auth", .pool("app")), route("scarce", .pool("scarce")),
      route("own", .respond(status: 200, body: "own", fields: [])),
    ]
    http.routes[0].auth = .forward(pool: "app", path: "/verify", copy: [])
    return BalancerConfiguration(
      node: "n1", threads: 1, cookieKeys: [Array(0..<16)],
      listeners: [http, ListenerConfiguration(name: "tcp", mode: .tcp, bind: [tcp], pool: "scarce")],
      pools: [pool("app"), pool("scarce", limit: 1)])
  }

  func connect(isHTTP: Bool = true) -> Int32 { StreamSocket.connect(to: SocketAddress(isHTTP ? web : tcp)) }

  func accept() -> Int32? {
    var peer = SocketAddress()
    let raw = StreamSocket.accept(serverSocket, &peer)
    return raw >= 0 ? raw : nil
  }

  /// Returns whether the condition came true.
  func run(until condition: () -> Bool) -> Bool {
    for _ in 0..<Self.largestPassCount {
      if condition() { return true }
      worker.runPass(timeout: .milliseconds(5))
    }
    return false
  }

  var illegalEventCount: UInt64 { plane.shared.illegalEvents.pointee.load(ordering: .relaxed) }

  func takeIllegalEvents() -> [String] {
    plane.reports.takeAll().compactMap { if case .illegalEvent(let cause) = $0.report { cause } else { nil } }
  }

  /// All that connections can hold, by name. It is empty once they have ended.
  var held: [String: Int] {
    let loads = (0..<4).map { plane.shared.serverLoads + $0 }
    let all: [String: Int] = [
      "clients": worker.clients.usedCount, "upstreams": worker.upstreams.usedCount,
      // One exchange is the blank that idle connections share.
      "exchanges": worker.exchanges.usedCount - 1, "buffer bytes": worker.buffers.lentByteCount,
      "queued": worker.waitingCount,
      "requests": loads.reduce(0) { $0 + abs(Int($1.pointee.connections.load(ordering: .relaxed))) },
      "sockets": loads.reduce(0) { $0 + abs(Int($1.pointee.open.load(ordering: .relaxed))) },
    ]
    return all.filter { $0.value != 0 }
  }

  /// Resets the connections that the worker still opens, until it holds nothing.
  func settle() -> [String: Int] {
    _ = run {
      while let raw = accept() { StreamSocket.closeAbortively(raw) }
      return held.isEmpty
    }
    return held
  }

  /// A request that has reached its server, with the worker's two connections for it.
  func beginRequest() throws -> (client: Peer, server: Peer, inner: Client, upstream: Upstream) {
    let client = Peer(connect())
    client.queue("GET / HTTP/1.1\r\nHost: example.org\r\n\r\n")
    var found: Peer?
    _ = run {
      client.send()
      found = found ?? accept().map { Peer($0) }
      found?.receive()
      return found?.input.isEmpty == false
    }
    let server = try #require(found)
    let port = StreamSocket.localAddress(client.raw)?.port
    let places: [Client] = worker.clients.indices.map { worker.clients[$0] }
    let inner = try #require(places.first { $0.pointee.port == port })
    return (client, server, inner, worker.upstreams[inner.pointee.upstream])
  }

  /// Runs until the peer's connection has ended, and returns whether it was reset.
  func isReset(_ peer: Peer) -> Bool {
    _ = run {
      peer.receive()
      return peer.hasEnded
    }
    return peer.wasReset
  }
}

struct WorkerTests {
  private static let clientCount = 250
  private static let concurrentCount = 8
  /// A client that has not ended by itself is reset after about so many passes.
  private static let meanLifetime: UInt64 = 60

  @Test(arguments: 1...4 as ClosedRange<UInt64>)
  func `random cuts, half-closes, early responses and upgrades leave nothing behind`(seed: UInt64) throws {
    let rig = try Rig()
    var random = SeededRandom(seed: seed)
    var (clients, servers): ([RandomClient], [RandomServer]) = ([], [])
    var (clientPhases, upstreamPhases): (Set<ClientPhase>, Set<UpstreamPhase>) = ([], [])
    var (begun, answered) = (0, 0)
    for _ in 0..<100 * Self.clientCount where begun < Self.clientCount || !clients.isEmpty {
      if clients.count < Self.concurrentCount && begun < Self.clientCount {
        let raw = rig.connect(isHTTP: !random.chance(1, in: 12))
        clients.append(RandomClient(raw, firstNumber: 10_000 + 10 * begun, &random))
        begun += 1
      }
      while let raw = rig.accept() { servers.append(RandomServer(raw)) }
      for peer in clients as [Peer] + servers as [Peer] where peer.isOpen { peer.move(&random) }
      for client in clients {
        if client.hasEnded || random.chance(1, in: Self.meanLifetime) { client.close(abortively: !client.hasEnded) }
        guard !client.isOpen else { continue }
        let numbers = client.answeredNumbers
        #expect(numbers == client.numbers.filter(numbers.contains), "a client gets only its own responses, in order")
        answered += numbers.count
      }
      clients.removeAll { !$0.isOpen }
      servers.removeAll { !$0.isOpen }
      rig.worker.runPass(timeout: .zero)
      for index in rig.worker.clients.indices { clientPhases.insert(rig.worker.clients[index].pointee.phase) }
      for index in rig.worker.upstreams.indices { upstreamPhases.insert(rig.worker.upstreams[index].pointee.phase) }
    }
    for peer in clients as [Peer] + servers as [Peer] { peer.close(abortively: true) }
    #expect(rig.settle() == [:])
    #expect(rig.takeIllegalEvents() == [])
    #expect(rig.illegalEventCount == 0)
    #expect(answered > Self.clientCount / 5)
    #expect(clientPhases.isSuperset(of: [.head, .body, .waiting, .tunnel, .lingering]))
    #expect(upstreamPhases.isSuperset(of: [.connecting, .idle, .head, .body, .answered, .tunnel]))
  }

  @Test(arguments: ClientPhase.Event.allCases.filter { !ClientPhase.waiting.transition($0).isLegal })
  func `an illegal event resets its client and no other`(event: ClientPhase.Event) throws {
    let rig = try Rig()
    let (victim, other) = (try rig.beginRequest(), try rig.beginRequest())
    rig.worker.changePhase(of: victim.inner, by: event)
    #expect(rig.isReset(victim.client) && rig.isReset(victim.server))
    #expect(rig.illegalEventCount == 1)
    #expect(rig.takeIllegalEvents().map { $0.hasPrefix("illegal event \(event) in phase waiting") } == [true])

    other.server.queue("HTTP/1.1 204 No Content\r\n\r\n")
    other.server.send()
    _ = rig.run {
      other.client.receive()
      return !other.client.input.isEmpty
    }
    #expect(other.client.text.hasPrefix("HTTP/1.1 204"))
    for peer in [other.client, other.server] { peer.close(abortively: false) }
    #expect(rig.settle() == [:])
  }

  @Test func `illegal events of server connections are all counted, and only the first is logged`() throws {
    let rig = try Rig()
    let requests = [try rig.beginRequest(), try rig.beginRequest()]
    for request in requests { rig.worker.changePhase(of: request.upstream, by: .respondedEarly) }
    for request in requests { #expect(rig.isReset(request.client) && rig.isReset(request.server)) }
    #expect(rig.illegalEventCount == 2)
    #expect(rig.takeIllegalEvents().count == 1)
    #expect(rig.settle() == [:])
  }

  @Test func `an event on a closed connection is counted, and leaves its place free`() throws {
    let rig = try Rig()
    let request = try rig.beginRequest()
    request.client.close(abortively: true)
    #expect(rig.settle() == [:])
    rig.worker.changePhase(of: request.inner, by: .keptAlive)
    rig.worker.changePhase(of: request.upstream, by: .pooled)
    rig.worker.runPass(timeout: .zero)
    let phases = (request.inner.pointee.phase, request.upstream.pointee.phase)
    #expect(phases == (.closed, .closed))
    #expect(rig.illegalEventCount == 2)
    #expect(rig.held == [:])
  }
}
