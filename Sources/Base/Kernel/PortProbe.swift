// Asks whether TCP ports of other hosts can be reached, without completing a handshake. The programs behind them see no
// connection, so nothing is logged, counted or passed on to a server.

internal import CLinux
internal import Glibc
package import Primitives

package enum PortProbe {
  package enum Outcome: Sendable { case open, refused, unreachable }

  /// Blocks for at most `timeout`. An endpoint for which this host has no socket has no outcome.
  package static func run(_ endpoints: [Endpoint], timeout: TimeSpan) -> [Endpoint: Outcome] {
    var outcomes: [Endpoint: Outcome] = [:]
    var waiting = endpoints.compactMap { endpoint in begin(endpoint).map { (endpoint: endpoint, raw: $0) } }
    let deadline = Clock.monotonic + timeout
    while !waiting.isEmpty {
      var events = waiting.map { pollfd(fd: $0.raw, events: Int16(POLLOUT), revents: 0) }
      _ = poll(&events, nfds_t(events.count), Int32(clamping: max(0, (deadline - Clock.monotonic).milliseconds + 1)))
      let isOver = Clock.monotonic >= deadline
      for (probe, event) in zip(waiting, events) where event.revents != 0 || isOver {
        let code = event.revents == 0 ? ETIMEDOUT : PeerSocket.pendingError(probe.raw, "connect")?.code
        outcomes[probe.endpoint] = code == nil ? .open : code == ECONNREFUSED ? .refused : .unreachable
        StreamSocket.closeAbortively(probe.raw)
      }
      waiting = zip(waiting, events).filter { $1.revents == 0 && !isOver }.map(\.0)
    }
    return outcomes
  }

  private static func begin(_ endpoint: Endpoint) -> Int32? {
    let kind = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
    let raw = socket(endpoint.address.family == .v4 ? AF_INET : AF_INET6, kind, 0)
    guard raw >= 0 else { return nil }
    // The kernel then holds the last step of the handshake back for 200 ms, and the reset comes first.
    var off: Int32 = 0
    setsockopt(raw, Int32(IPPROTO_TCP), TCP_QUICKACK, &off, socklen_t(MemoryLayout<Int32>.size))
    var (address, length) = PeerSocket.address(endpoint)
    if afloat_connect(raw, &address, length) == 0 || errno == EINPROGRESS { return raw }
    close(raw)
    return nil
  }
}
