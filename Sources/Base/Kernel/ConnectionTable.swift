// The kernel's own list of TCP connections: what is really open, whoever serves it.

internal import Glibc
package import Primitives

package enum ConnectionTable {
  package struct Connection: Hashable, Sendable {
    package let local: Endpoint
    package let remote: Endpoint
  }

  /// Connections of this network namespace that still have something to do on one of these local addresses: we can send, or what
  /// we have sent, the end included, is not confirmed. A program that has closed its socket leaves the kernel with up to some
  /// megabytes that a slow client has still to get. Reads a table of all connections: for an occasional look, not for a hot path.
  package static func open(addresses: Set<IPAddress>) throws(SystemError) -> [Connection] {
    try connections(addresses: addresses, among: unfinished)
  }

  /// Those among them that no program has any more: the kernel delivers the rest.
  package static func deliveringCount(addresses: Set<IPAddress>, ports: Set<UInt16>) throws(SystemError) -> Int {
    try connections(addresses: addresses, among: delivering).count { ports.contains($0.local.port) }
  }

  /// Incoming handshakes that wait for their last step (SYN_RECV), on all addresses.
  package static func halfOpen() throws(SystemError) -> [Connection] { try connections(addresses: nil, among: [0x03]) }

  /// The ports at which a program listens on one of these addresses, or on all.
  package static func listeningPorts(at addresses: Set<IPAddress>) throws(SystemError) -> Set<UInt16> {
    Set(try listeners(isUDP: false).filter { $0.address.isUnspecified || addresses.contains($0.address) }.map(\.port))
  }

  /// The kernel lists TCP listeners first, so the cost does not grow with the connections.
  package static func listeners(isUDP: Bool) throws(SystemError) -> [Endpoint] {
    try sockets(isUDP: isUDP).map(\.local)
  }

  /// The listeners with their inodes, which tell a restarted program's sockets from its earlier ones.
  package static func sockets(isUDP: Bool) throws(SystemError) -> [(local: Endpoint, inode: UInt64)] {
    var all: [(local: Endpoint, inode: UInt64)] = []
    var page: [UInt8] = [UInt8](repeating: 0, count: 65_536)
    for path in isUDP ? ["/proc/net/udp", "/proc/net/udp6"] : ["/proc/net/tcp", "/proc/net/tcp6"] {
      let raw: Int32 = Glibc.open(path, O_RDONLY | O_CLOEXEC)
      if raw < 0, errno == ENOENT { continue }
      guard raw >= 0 else { throw .last("read \(path)") }
      defer { close(raw) }
      // Each read returns whole lines.
      for _ in 0..<maximumPageCount {
        let (count, before): (Int, Int) = (read(raw, &page, page.count), all.count)
        guard count >= 0 else { throw .last("read \(path)") }
        for line in page[..<count].split(separator: UInt8(ascii: "\n")) {
          let words: [ArraySlice<UInt8>] = line.split(separator: UInt8(ascii: " "), maxSplits: 10)
          guard words.count > 9, hexadecimal(words[3]) == (isUDP ? 0x07 : 0x0a), let local = endpoint(words[1]) else {
            continue
          }
          all.append((local, UInt64(String(decoding: words[9], as: UTF8.self)) ?? 0))
        }
        if count == 0 || !isUDP && all.count == before { break }
      }
    }
    return all
  }

  private static let maximumPageCount: Int = 4_096

  private static func connections(addresses: Set<IPAddress>?, among states: [UInt64]) throws(SystemError)
    -> [Connection]
  {
    var all: [Connection] = []
    for path in ["/proc/net/tcp", "/proc/net/tcp6"] {
      all += connections(table: try Files.readIfThere(path) ?? [], addresses: addresses, among: states)
    }
    return all
  }

  /// The same as `open` of a table's text (proc_pid_net(5)): `sl: LOCAL:PORT REMOTE:PORT STATE …` in hexadecimal, addresses
  /// as 32-bit words in the machine's byte order.
  package static func open(table: [UInt8], addresses: Set<IPAddress>) -> [Connection] {
    connections(table: table, addresses: addresses, among: unfinished)
  }

  /// We have ended our direction and the other side has not confirmed that: FIN_WAIT1, LAST_ACK, CLOSING.
  private static let delivering: [UInt64] = [0x04, 0x09, 0x0b]
  /// ESTABLISHED, CLOSE_WAIT: we can send.
  private static let unfinished: [UInt64] = [0x01, 0x08] + delivering

  private static func connections(table: [UInt8], addresses: Set<IPAddress>?, among states: [UInt64]) -> [Connection] {
    table.split(separator: UInt8(ascii: "\n")).dropFirst().compactMap { line in
      let words = line.split(separator: UInt8(ascii: " "), maxSplits: 4)
      guard words.count == 5, let state = hexadecimal(words[3]), states.contains(state), let local = endpoint(words[1]),
        addresses?.contains(local.address) ?? true, let remote = endpoint(words[2])
      else { return nil }
      return Connection(local: local, remote: remote)
    }
  }

  private static func endpoint(_ text: ArraySlice<UInt8>) -> Endpoint? {
    let parts = text.split(separator: UInt8(ascii: ":"))
    guard parts.count == 2, let port = hexadecimal(parts[1]), let address = address(parts[0]) else { return nil }
    return Endpoint(address: address, port: UInt16(truncatingIfNeeded: port))
  }

  private static func address(_ text: ArraySlice<UInt8>) -> IPAddress? {
    var words: [UInt32] = []
    var rest = text
    while rest.count >= 8 {
      guard let value = hexadecimal(rest.prefix(8)) else { return nil }
      // The word's bytes lie in network order in memory and are printed as a number of this machine.
      words.append(UInt32(bigEndian: UInt32(truncatingIfNeeded: value)))
      rest = rest.dropFirst(8)
    }
    guard rest.isEmpty else { return nil }
    if words.count == 1 { return IPAddress(v4: words[0]) }
    guard words.count == 4 else { return nil }
    let high = UInt64(words[0]) << 32 | UInt64(words[1])
    let low = UInt64(words[2]) << 32 | UInt64(words[3])
    if high == 0, low >> 32 == 0xffff { return IPAddress(v4: words[3]) }
    return IPAddress(v6High: high, low: low)
  }

  private static func hexadecimal(_ text: ArraySlice<UInt8>) -> UInt64? {
    guard (1...8).contains(text.count) else { return nil }
    var value: UInt64 = 0
    for byte in text {
      switch byte {
      case UInt8(ascii: "0")...UInt8(ascii: "9"): value = value << 4 | UInt64(byte - UInt8(ascii: "0"))
      case UInt8(ascii: "A")...UInt8(ascii: "F"): value = value << 4 | UInt64(byte - UInt8(ascii: "A") + 10)
      default: return nil
      }
    }
    return value
  }
}
