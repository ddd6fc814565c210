// Tells by a server's first bytes which protocol it speaks.

internal import Control
internal import Kernel
internal import Primitives

enum ProtocolProbe {
  enum Result { case http, tls, other, silent, unreachable }

  private static let timeout: TimeSpan = .seconds(1)

  /// TLS comes first, because some TLS servers refuse plain HTTP in plain HTTP.
  static func identify(_ end: Endpoint) -> Result {
    let head: [UInt8] = [22, 3, 1, 0, 45, 1, 0, 0, 41, 3, 3]
    let oneCipher: [UInt8] = [0, 0, 2, 0xc0, 0x2f, 1, 0]
    guard let record: [UInt8] = try? ask(end, head + [UInt8](repeating: 0, count: 32) + oneCipher) else {
      return .unreachable
    }
    // A TLS server responds to any ClientHello with a record, if only with an alert.
    if record.starts(with: [21, 3]) || record.starts(with: [22, 3]) { return .tls }
    guard let response: [UInt8] = try? ask(end, Array("HEAD / HTTP/1.0\r\n\r\n".utf8)) else { return .unreachable }
    return response.isEmpty ? .silent : "HTTP/".utf8.starts(with: response) ? .http : .other
  }

  /// Asks this machine's name server at a second address of loopback, which stands in for the VIP.
  static var nameServerRespondsFromOtherAddress: Bool {
    let (own, asked): (IPAddress, IPAddress) = (IPAddress(v4: 0x7f00_0001), IPAddress(v4: 0x7f00_0002))
    // The query is for `localhost`, without recursion.
    let query: [UInt8] = [0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 9] + Array("localhost".utf8) + [0, 0, 1, 0, 1]
    do {
      let socket: FileDescriptor = try DatagramSocket.open(Endpoint(address: own, port: 0))
      let poller: Poller = try Poller(capacity: 1)
      try poller.add(socket.raw, .read, token: 0)
      DatagramSocket.send(query, from: socket.raw, to: SocketAddress(Endpoint(address: asked, port: 53)))
      var batch: ReplyBatch = ReplyBatch()
      guard poller.wait(timeout: timeout) > 0, batch.receive(from: socket.raw) > 0 else { return false }
      return batch[0].source.address != asked
    } catch { return false }
  }

  /// Whether `check: dns` would pass at this address of the machine.
  static func isNameServer(at address: IPAddress) -> Bool {
    let server: SocketAddress = SocketAddress(Endpoint(address: address, port: 53))
    let raw: Int32 = DatagramSocket.connect(to: server)
    guard raw >= 0 else { return false }
    defer { StreamSocket.close(raw) }
    do {
      let poller: Poller = try Poller(capacity: 1)
      try poller.add(raw, .read, token: 0)
      DatagramSocket.send(HealthCheckConfiguration.Kind.dns(name: nil).datagram?.send ?? [], from: raw, to: server)
      var header: [UInt8] = [0, 0, 0, 0]
      // The flag of a response must be set, and the code must not be SERVFAIL.
      return poller.wait(timeout: timeout) > 0 && StreamSocket.receive(raw, &header, 4) == 4 && header[2] & 0x80 != 0
        && header[3] & 15 != 2
    } catch { return false }
  }

  /// Returns the response's first five bytes at most, or nil without a connection.
  private static func ask(_ end: Endpoint, _ request: [UInt8]) throws -> [UInt8]? {
    let raw: Int32 = StreamSocket.connect(to: SocketAddress(end))
    guard raw >= 0 else { return nil }
    defer { StreamSocket.close(raw) }
    let poller: Poller = try Poller(capacity: 1)
    try poller.add(raw, .write, token: 0)
    guard poller.wait(timeout: timeout) > 0, StreamSocket.send(raw, request, request.count) == request.count else {
      return nil
    }
    try poller.modify(raw, .read, token: 0)
    var response: [UInt8] = [0, 0, 0, 0, 0]
    guard poller.wait(timeout: timeout) > 0 else { return [] }
    let count: Int = StreamSocket.receive(raw, &response, 5)
    return Array(response.prefix(max(0, count)))
  }
}
