// Receives chosen frames before the firewall and the check for martian sources see them.

internal import Glibc

extension PacketSocket {
  private typealias Instruction = (code: UInt16, ifTrue: UInt8, ifFalse: UInt8, value: UInt32)

  /// From now on, frames of this EtherType arrive from all interfaces if they have these 16-bit values at these offsets.
  package borrowing func watch(etherType: UInt16, fields: [Int: UInt16]) throws(SystemError) {
    let (loadHalf, jumpIfEqual, keep): (UInt16, UInt16, UInt16) = (0x28, 0x15, 0x06)
    var code: [Instruction] = []
    for (offset, value) in fields {
      code.append((loadHalf, 0, 0, UInt32(offset)))
      code.append((jumpIfEqual, 1, 0, UInt32(value)))
      code.append((keep, 0, 0, 0))
    }
    code.append((keep, 0, 0, .max))
    let raw = descriptor.raw
    try checkedCall("filter frames") {
      code.withUnsafeBufferPointer { code in
        // A sock_fprog.
        withUnsafeBytes(of: (UInt16(code.count), code.baseAddress)) {
          setsockopt(raw, SOL_SOCKET, SO_ATTACH_FILTER, $0.baseAddress, socklen_t($0.count))
        }
      }
    }
    // A sockaddr_ll.
    let address = [UInt16(AF_PACKET), etherType.bigEndian] + [UInt16](repeating: 0, count: 8)
    try checkedCall("receive frames") {
      address.withUnsafeBytes { bind(raw, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count)) }
    }
  }
}
