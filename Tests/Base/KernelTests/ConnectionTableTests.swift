// The kernel's table of sockets, with real sockets on loopback. Each test goes by its own ports, because others run beside it.

import Glibc
import Kernel
import Primitives
import Testing

@Suite final class ConnectionTableTests {
  private let loopback = IPAddress("127.0.0.1")!
  private var descriptors: [Int32] = []

  deinit { for raw in descriptors { close(raw) } }

  private func withAddress(_ end: Endpoint, _ call: (UnsafePointer<sockaddr>, socklen_t) -> Int32) -> Int32 {
    var bytes = [UInt8](repeating: 0, count: MemoryLayout<sockaddr_in6>.size)
    let (isV4, address) = (end.address.family == .v4, end.address.bytes)
    bytes.replaceSubrange(0..<2, with: withUnsafeBytes(of: sa_family_t(isV4 ? AF_INET : AF_INET6), Array.init))
    bytes.replaceSubrange(2..<4, with: withUnsafeBytes(of: end.port.bigEndian, Array.init))
    bytes.replaceSubrange(isV4 ? 4..<8 : 8..<24, with: address)
    return bytes.withUnsafeBytes { call($0.baseAddress!.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count)) }
  }

  private func bound(_ text: String, isUDP: Bool = false, isIPv6Only: Bool = false) throws -> (
    raw: Int32, end: Endpoint
  ) {
    let address = try #require(IPAddress(text))
    let type = (isUDP ? SOCK_DGRAM : SOCK_STREAM).rawValue | SOCK_CLOEXEC.rawValue
    let raw = socket(address.family == .v4 ? AF_INET : AF_INET6, Int32(type), 0)
    descriptors.append(raw)
    var option: Int32 = isIPv6Only ? 1 : 0
    if address.family == .v6 { setsockopt(raw, Int32(IPPROTO_IPV6), IPV6_V6ONLY, &option, 4) }
    try #require(withAddress(Endpoint(address: address, port: 0)) { bind(raw, $0, $1) } == 0)
    return (raw, Endpoint(address: address, port: try #require(StreamSocket.localAddress(raw)).port))
  }

  /// A connection from `client` to a listener at `server`. Returns both sockets, and the server's end.
  private func connected(from client: String, to server: String) throws -> (client: Int32, server: Int32, end: Endpoint)
  {
    let (listener, dialer) = (try bound(server), try bound(client))
    try #require(listen(listener.raw, 1) == 0)
    let end = Endpoint(address: dialer.end.address, port: listener.end.port)
    try #require(withAddress(end) { connect(dialer.raw, $0, $1) } == 0)
    descriptors.append(accept(listener.raw, nil, nil))
    return (dialer.raw, descriptors.last!, end)
  }

  private func remotes(at end: Endpoint) throws -> [Endpoint] {
    try ConnectionTable.open(addresses: [end.address]).filter { $0.local == end }.map(\.remote)
  }

  /// Waits at most five seconds.
  private func eventually(_ condition: () throws -> Bool) rethrows -> Bool {
    for _ in 0..<500 {
      if try condition() { return true }
      usleep(10_000)
    }
    return false
  }

  @Test(arguments: [("127.0.0.1", "127.0.0.1"), ("127.0.0.1", "::ffff:127.0.0.1"), ("::1", "::1")])
  func `a connection is open until this side has ended it`(client: String, server: String) throws {
    let pair = try connected(from: client, to: server)
    let remote = Endpoint(address: pair.end.address, port: try #require(StreamSocket.localAddress(pair.client)).port)
    #expect(try remotes(at: pair.end) == [remote])
    #expect(try ConnectionTable.open(addresses: [IPAddress("192.0.2.1")!]).allSatisfy { $0.local != pair.end })
    shutdown(pair.client, Int32(SHUT_WR))
    #expect(try eventually { try remotes(at: remote).isEmpty })
    #expect(try remotes(at: pair.end) == [remote], "this side can still send")
    shutdown(pair.server, Int32(SHUT_WR))
    #expect(try eventually { try remotes(at: pair.end).isEmpty })
  }

  @Test func `an ended connection counts while the kernel delivers the rest`() throws {
    let pair = try connected(from: "127.0.0.1", to: "127.0.0.1")
    let bytes = [UInt8](repeating: 0, count: 1 << 20)
    for _ in 0..<100 where send(pair.server, bytes, bytes.count, Int32(MSG_DONTWAIT)) < 0 { break }
    #expect(try ConnectionTable.deliveringCount(addresses: [loopback], ports: [pair.end.port]) == 0)
    shutdown(pair.server, Int32(SHUT_WR))
    #expect(try ConnectionTable.deliveringCount(addresses: [loopback], ports: [pair.end.port]) == 1)
    #expect(try remotes(at: pair.end).count == 1)
  }

  @Test(arguments: [false, true], [false, true])
  func `a listener at the IPv6 wildcard has both families, unless it refuses IPv4`(isUDP: Bool, isIPv6Only: Bool) throws
  {
    let (raw, end) = try bound("::", isUDP: isUDP, isIPv6Only: isIPv6Only)
    if !isUDP { try #require(listen(raw, 1) == 0) }
    var status = stat()
    fstat(raw, &status)
    let listed = try #require(try ConnectionTable.sockets(isUDP: isUDP).first { $0.inode == UInt64(status.st_ino) })
    #expect(listed.local == end && listed.isIPv6Only == isIPv6Only)
    let all = ConnectionTable.listenersByFamily(isUDP: isUDP)
    #expect(all.contains(end) && all.contains(Endpoint(address: .anyV4, port: end.port)) != isIPv6Only)
  }

  @Test func `a UDP socket with a peer has its port, but does not listen`() throws {
    let (raw, end) = try bound("127.0.0.1", isUDP: true)
    #expect(try ConnectionTable.listeners(isUDP: true).contains(end) && ConnectionTable.hasUDPPort(end.port))
    try #require(withAddress(end) { connect(raw, $0, $1) } == 0)
    #expect(try !ConnectionTable.listeners(isUDP: true).contains(end) && ConnectionTable.hasUDPPort(end.port))
    #expect(!ConnectionTable.hasUDPPort(0))
  }

  @Test func `a client on loopback has its user only while it is connected`() throws {
    let pair = try connected(from: "127.0.0.1", to: "127.0.0.1")
    let client = Endpoint(address: loopback, port: try #require(StreamSocket.localAddress(pair.client)).port)
    #expect(Users.isClient(client, ofPort: pair.end.port, runBy: "nobody"))
    #expect(!Users.isClient(client, ofPort: 1, runBy: "root"))
    shutdown(pair.client, Int32(SHUT_WR))
    #expect(!Users.isClient(client, ofPort: pair.end.port, runBy: "root"))
  }

  @Test func `a table of several datagrams is whole`() throws {
    let ends = try (0..<400).map { _ in try bound("127.0.0.1", isUDP: true).end }
    // The kernel resumes a dump by position, so it may skip an entry while other tests close their sockets.
    #expect(try eventually { Set(try ConnectionTable.listeners(isUDP: true)).isSuperset(of: ends) })
  }

  @Test(.enabled(if: geteuid() == 0), arguments: ["127.0.0.1", "::ffff:127.0.0.1"])
  func `a reset ends only the connections that match`(server: String) throws {
    let (pair, other) = (try connected(from: "127.0.0.1", to: server), try connected(from: "127.0.0.1", to: server))
    typealias End = ConnectionReset.End
    let port = pair.end.port
    let misses = [
      End(loopback, port: port, user: 12_345), End(loopback, port: port, isDelivering: true),
      End(loopback, port: port, peer: IPAddress("192.0.2.1")),
    ]
    #expect(try ConnectionReset.reset(misses) == 0)
    #expect(try ConnectionReset.reset([End(loopback, port: port)], sparing: [loopback]) == 0)
    #expect(try ConnectionReset.reset([End(loopback, port: port, user: 0, peer: loopback)]) == 1)
    #expect(try remotes(at: pair.end).isEmpty && remotes(at: other.end).count == 1)
  }
}
