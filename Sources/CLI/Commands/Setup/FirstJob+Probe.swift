// Tries the application before `afloat init` writes a file for it.

internal import Control
internal import Kernel
internal import Primitives

extension FirstJob {
  private static let timeout: TimeSpan = .seconds(1)
  /// Further servers are left to the health checks.
  private static let maximumProbeCount: Int = 4

  /// Returns warnings about faults of the application. Throws if the file itself would be wrong.
  func probe(own: IPAddress, vip: IPAddress) throws -> [String] {
    var warnings: [String?] = followPort.compactMap { TransportPort($0) }.map { Self.bindWarning($0, at: vip) }
    guard let app else { return warnings.compactMap(\.self) }
    if app == listenerPort, hosts.contains(where: { [own, vip].contains(IPAddress($0)) }) {
      throw ChangeStatus.invalid.failure(
        "--servers includes this machine, on which Afloat would take port \(app) (choose another --port)")
    }
    if servers == nil { warnings.append(Self.bindWarning(TransportPort(app), at: own)) }
    let addresses: [IPAddress] = tcp ? [] : servers == nil ? [own] : hosts.compactMap { IPAddress($0) }
    for end in addresses.prefix(Self.maximumProbeCount).map({ Endpoint(address: $0, port: app) })
    where (try? Self.speaksTLS(end)) == true {
      throw ChangeStatus.refused.failure(
        "the application at \(end) speaks TLS (add --tcp and --port to pass it on unchanged, or give --app a port with plain HTTP)"
      )
    }
    return warnings.compactMap(\.self)
  }

  /// The status names a program that does not listen at all.
  private static func bindWarning(_ port: TransportPort, at wanted: IPAddress) -> String? {
    let bound: [IPAddress] = ((try? ConnectionTable.listeners(isUDP: port.isUDP)) ?? []).filter {
      $0.port == port.number
    }.map(\.address)
    guard !bound.isEmpty,
      !bound.contains(where: { $0 == wanted || $0 == .anyV6 || $0 == .anyV4 && wanted.family == .v4 })
    else { return nil }
    let place: String =
      bound.allSatisfy(\.isLoopback) ? "loopback" : Set(bound).sorted().map(\.description).joined(separator: ", ")
    return
      "the program at port \(port) listens only on \(place), and not on \(wanted) (make it listen on all addresses, on every member)"
  }

  /// A TLS server responds to any ClientHello with a record, if only with an alert.
  private static func speaksTLS(_ end: Endpoint) throws -> Bool {
    let head: [UInt8] = [22, 3, 1, 0, 45, 1, 0, 0, 41, 3, 3]
    let oneCipher: [UInt8] = [0, 0, 2, 0xc0, 0x2f, 1, 0]
    let hello: [UInt8] = head + [UInt8](repeating: 0, count: 32) + oneCipher
    let raw: Int32 = StreamSocket.connect(to: SocketAddress(end))
    guard raw >= 0 else { return false }
    defer { StreamSocket.close(raw) }
    let poller: Poller = try Poller(capacity: 1)
    try poller.add(raw, .write, token: 0)
    guard poller.wait(timeout: timeout) > 0, StreamSocket.send(raw, hello, hello.count) == hello.count else {
      return false
    }
    try poller.modify(raw, .read, token: 0)
    var response: [UInt8] = [0, 0]
    guard poller.wait(timeout: timeout) > 0, StreamSocket.receive(raw, &response, 2) == 2 else { return false }
    return response == [21, 3] || response == [22, 3]
  }
}
