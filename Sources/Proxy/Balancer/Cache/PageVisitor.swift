// Fetches a page as an anonymous visitor would. The request enters a worker through a socket pair, so it passes the listener's
// routes without the VIP, a handshake or a PROXY header. A visit blocks its thread.

internal import Cache
internal import Control
internal import HTTP1
internal import Kernel
internal import Primitives
internal import Synchronization

/// The worker's end of a visit.
struct Visit: Sendable {
  enum Purpose: Sendable {
    /// See `Warmer`.
    case warming
    /// `afloat cache` asks whether a page is kept.
    case question
    /// See `OutageProbe`. It changes no copy.
    case probe
    /// See `Refresher`.
    case refresh
  }

  /// The dummy address of RFC 7600. Applications and routes often grant more to loopback, and a copy is public.
  static let address: IPAddress = IPAddress(v4: 0xc000_0008)

  /// The worker closes it.
  let raw: Int32
  let number: UInt16
  let listener: String
  let url: PageURL
  let purpose: Purpose
  let localPort: UInt16
}

struct PageVisitor: Sendable {
  private static let timeout: TimeSpan = .seconds(10)

  let cache: SharedCache
  let mailbox: Mailbox

  func visit(_ url: PageURL, on listener: String, for purpose: Visit.Purpose = .warming, port: UInt16? = nil)
    -> VisitOutcome
  {
    let number: UInt16 = cache.beginVisit()
    let failure: String
    do { failure = try fetch(url, on: listener, for: purpose, port: port ?? url.port, number: number) } catch {
      failure = "\(error)"
    }
    return cache.endVisit(number) ?? .skipped(failure, isWanted: false)
  }

  /// Reads the response to its end. Returns the cause for the case that the cache has noted none.
  private func fetch(_ url: PageURL, on listener: String, for purpose: Visit.Purpose, port: UInt16, number: UInt16)
    throws(SystemError)
    -> String
  {
    let poller: Poller = try Poller(capacity: 1)
    let (raw, other): (Int32, Int32) = try StreamSocket.pair()
    defer { StreamSocket.close(raw) }
    let request: [UInt8] = Array(
      ("GET \(url.target) HTTP/1.1\r\nHost: \(url.authority)\r\nUser-Agent: afloat/\(Software.version)\r\n"
        + "Accept: */*\r\nConnection: close\r\n\r\n").utf8)
    _ = StreamSocket.send(raw, request, request.count)
    mailbox.post(
      .visit(Visit(raw: other, number: number, listener: listener, url: url, purpose: purpose, localPort: port)))
    try poller.add(raw, .read, token: 0)
    let deadline: Instant = Clock.monotonic + Self.timeout
    var (area, start): ([UInt8], [UInt8]) = (Array(repeating: 0, count: 64 * 1024), [])
    // The rest of a large video is of no use.
    while Clock.monotonic < deadline, !cache.isSkipped(visit: number) {
      let count: Int = StreamSocket.receive(raw, &area, 64 * 1024)
      if count == StreamSocket.wouldBlock {
        _ = poller.wait(timeout: deadline - Clock.monotonic)
      } else if count > 0 {
        start += area.prefix(min(count, 12 - start.count))
      } else {
        return Self.cause(status: Int(String(decoding: start.dropFirst(9), as: UTF8.self)))
      }
    }
    return "the response did not end within \(Self.timeout.milliseconds / 1_000) s"
  }

  private static func cause(status: Int?) -> String {
    guard let status else { return "the connection ended without a response" }
    if CacheRule.isFailure(status) { return "the request failed with status \(status), and there is no earlier copy" }
    return status == 200
      ? "the URL's route has no `cache`, or its response was cut off or purged"
      : "a route without `cache`, or the listener, has responded with status \(status)"
  }
}

extension Worker {
  /// The address that `peer` tests. A visit stands for a visitor behind the trusted proxies, which a route may demand.
  func peer(of client: Client) -> IPAddress {
    client.pointee.isVisit ? listenerLayers(client)?.pointee.proxy ?? Visit.address : client.pointee.address
  }

  mutating func admit(_ visit: Visit) {
    let listener: Int? = snapshot.listeners.firstIndex {
      !$0.isRetired && $0.isHTTP && $0.name.elementsEqual(visit.listener.utf8)
    }
    guard let listener, stopDeadline == nil, case let index = takeConnectionPlace(), index.exists else {
      return StreamSocket.close(visit.raw)
    }
    shared.listenerConnections[listener].wrappingAdd(1, ordering: .relaxed)
    let client: Client = clients[index]
    changePhase(of: client, by: .opened)
    client.pointee.visit = visit.purpose
    client.pointee.isSecure = visit.url.isSecure
    client.pointee.listener = Int32(listener)
    client.pointee.address = Visit.address
    client.pointee.port = visit.number
    client.pointee.localPort = visit.localPort
    client.pointee.stream.descriptor = visit.raw
    client.pointee.idleSince = tick
    proxiedTo[index] = Endpoint(address: Visit.address, port: client.pointee.localPort)
    timers.set(index, tick &+ snapshot.listeners[listener].requestHead)
    watch(index, client)
  }
}

extension VisitOutcome {
  func report(listener: String, now: Instant) -> PageVisit {
    switch self {
    case .kept(let copy):
      let vary: String? = copy.header("vary").map { String(decoding: $0.prefix(200), as: UTF8.self) }
      let note: String = vary.map { ", for requests that agree in \($0)" } ?? ""
      return PageVisit(listener: listener, kept: true, message: "kept, \(copy.body.count) bytes\(note)")
    case .skipped(let reason, _): return PageVisit(listener: listener, kept: false, message: "not kept: \(reason)")
    case .served(let copy):
      let message: String = "the request failed, and visitors get a copy that is \(copy.age(at: now)) s old"
      return PageVisit(listener: listener, kept: false, message: message)
    }
  }
}
