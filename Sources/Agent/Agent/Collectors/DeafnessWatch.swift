// Listens on an interface whose neighbours have fallen silent, in front of the gate. A switch's own frames pass a port that
// forwards nothing, so only those count that a client would send: unicasts, ARP requests and neighbour solicitations.

internal import Kernel

struct DeafnessWatch: Sendable {
  /// A filter reads the kernel's data about a frame at these offsets.
  private static let packetType: Int = 0xffff_f004
  private static let interface: Int = 0xffff_f008
  private static let allEtherTypes: UInt16 = 3
  private static let filters: [[Int: UInt16]] = [
    [packetType: 0], [packetType: 1, 12: 0x0806], [packetType: 2, 12: 0x86dd, 54: 0x8700],
  ]

  private var sockets: [ProbeSender.Socket] = []
  /// A single frame ends it for good, since local clients may depend on this node.
  private(set) var isDeaf: Bool = false

  /// An interface whose index does not fit a filter never counts as deaf.
  init(interface: UInt32) throws(SystemError) {
    guard let index: UInt16 = UInt16(exactly: interface) else { return }
    for fields in Self.filters {
      let socket: ProbeSender.Socket = try ProbeSender.Socket()
      try socket.packets.watch(etherType: Self.allEtherTypes, fields: fields.merging([Self.interface: index]) { $1 })
      sockets.append(socket)
    }
  }

  mutating func poll() {
    var byte: UInt8 = 0
    if sockets.contains(where: { socket in withUnsafeMutableBytes(of: &byte) { socket.packets.receive($0) } != nil }) {
      sockets = []
    }
    isDeaf = !sockets.isEmpty
  }
}
