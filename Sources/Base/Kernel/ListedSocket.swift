// One entry of the kernel's table of sockets, and the only reader of that table.

internal import CLinux
internal import Glibc
internal import Primitives

struct ListedSocket {
  /// Bits by the kernel's numbers of the TCP states.
  struct States: OptionSet {
    let rawValue: UInt32

    static let connecting: States = States(rawValue: 1 << TCP_SYN_SENT)
    static let halfOpen: States = States(rawValue: 1 << TCP_SYN_RECV)
    static let listening: States = States(rawValue: 1 << TCP_LISTEN)
    /// A UDP socket without a peer.
    static let unconnected: States = States(rawValue: 1 << TCP_CLOSE)
    /// This side can send.
    static let sending: States = States(rawValue: 1 << TCP_ESTABLISHED | 1 << TCP_CLOSE_WAIT)
    /// This side has ended its direction, and the other side has not confirmed that.
    static let delivering: States = States(rawValue: 1 << TCP_FIN_WAIT1 | 1 << TCP_LAST_ACK | 1 << TCP_CLOSING)
  }

  let raw: afloat_socket

  /// An IPv4-mapped address counts as IPv4, at both ends.
  var local: Endpoint { endpoint(raw.message.id.idiag_src, raw.message.id.idiag_sport) }
  var remote: Endpoint { endpoint(raw.message.id.idiag_dst, raw.message.id.idiag_dport) }
  var state: States { States(rawValue: 1 << UInt32(raw.message.idiag_state)) }

  /// The sockets of this network namespace in these states that `transform` keeps. The others take no memory.
  static func list<Value>(isUDP: Bool, in states: States, _ transform: @escaping (ListedSocket) -> Value?)
    throws(SystemError) -> [Value]
  {
    var all: [Value] = []
    try visit(isUDP: isUDP, in: states) { if let value = transform($0) { all.append(value) } }
    return all
  }

  private final class Visitor {
    let body: (ListedSocket) -> Void
    init(_ body: @escaping (ListedSocket) -> Void) { self.body = body }
  }

  private static func visit(isUDP: Bool, in states: States, _ body: @escaping (ListedSocket) -> Void)
    throws(SystemError)
  {
    let visitor = Unmanaged.passRetained(Visitor(body))
    defer { visitor.release() }
    let code = afloat_list_sockets(
      UInt8(isUDP ? IPPROTO_UDP : IPPROTO_TCP), states.rawValue,
      { socket, context in
        Unmanaged<Visitor>.fromOpaque(context!).takeUnretainedValue().body(ListedSocket(raw: socket!.pointee))
      }, visitor.toOpaque())
    guard code == 0 else { throw SystemError("list the \(isUDP ? "UDP" : "TCP") sockets by sock_diag", code: -code) }
  }

  /// The words and the port are in network order.
  private func endpoint(_ words: (UInt32, UInt32, UInt32, UInt32), _ port: UInt16) -> Endpoint {
    let high = UInt64(words.0.bigEndian) << 32 | UInt64(words.1.bigEndian)
    let low = UInt64(words.2.bigEndian) << 32 | UInt64(words.3.bigEndian)
    let isV4 = Int32(raw.message.idiag_family) == AF_INET
    let address = isV4 ? IPAddress(v4: words.0.bigEndian) : IPAddress(v6High: high, low: low)
    return Endpoint(address: address.isMapped ? IPAddress(v4: words.3.bigEndian) : address, port: port.bigEndian)
  }
}
