// The kernel completes handshakes for a program that hangs, so only a response proves that the program works.

internal import AgentKit
internal import Control
internal import Grading
internal import Kernel
internal import Primitives

enum ProgramResponse: String, Codable, Sendable {
  case served
  /// The program runs, but has closed the connection without a response, or has refused the request as malformed.
  case closed
  /// It has sent an HTTP status from 500 on.
  case error
  case none

  private static let bannerTime: TimeSpan = .milliseconds(100)
  private static let timeout: TimeSpan = .milliseconds(700)
  private static let tlsAlert: [UInt8] = [0x15, 3]
  /// For `localhost`, without recursion.
  private static let query: [UInt8] =
    [0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 9] + Array("localhost".utf8) + [0, 0, 1, 0, 1]

  /// Blocks for less than two seconds. Port 53 gets a DNS query, and any other silent port an HTTP request.
  init(of target: VIPPort) {
    let end: Endpoint = Endpoint(address: target.address, port: target.port.number)
    let (address, isUDP): (SocketAddress, Bool) = (SocketAddress(end), target.port.isUDP)
    self = .none
    let raw: Int32 = isUDP ? DatagramSocket.connect(to: address) : StreamSocket.connect(to: address)
    guard raw >= 0 else { return }
    defer { StreamSocket.close(raw) }
    guard let poller = try? Poller(capacity: 1), (try? poller.add(raw, .write, token: 0)) != nil,
      poller.wait(timeout: Self.timeout) > 0, StreamSocket.pendingError(raw) == 0,
      (try? poller.modify(raw, .read, token: 0)) != nil
    else { return }
    if isUDP || poller.wait(timeout: Self.bannerTime) == 0 {
      let request: [UInt8] =
        target.port.number != ServedPorts.dns
        ? Array("HEAD / HTTP/1.0\r\nHost: \(end)\r\nUser-Agent: afloat-drill\r\n\r\n".utf8)
        : (isUDP ? [] : [0, UInt8(Self.query.count)]) + Self.query
      _ = StreamSocket.send(raw, request, request.count)
      guard poller.wait(timeout: Self.timeout) > 0 else { return }
    }
    var head: [UInt8] = [UInt8](repeating: 0, count: 12)
    let count: Int = StreamSocket.receive(raw, &head, 12)
    guard count > 0 else {
      self = isUDP ? .none : .closed
      return
    }
    let status: String = head.starts(with: "HTTP/".utf8) ? String(decoding: head[9...], as: UTF8.self) : ""
    self = status.hasPrefix("5") ? .error : status == "400" || head.starts(with: Self.tlsAlert) ? .closed : .served
  }
}
