// The entry of the heartbeat's part `kept`.

/// The sender's place among the former holders that still have connections. A later holder has a higher one, and zero means none.
package struct KeptSerial: WireEntry, Equatable, Sendable {
  package static let byteCount: Int = 4
  package var value: UInt32

  package init(_ value: UInt32) { self.value = value }
  package init(_ bytes: UnsafeRawBufferPointer, at offset: Int) { value = bytes.u32(offset) }
}

extension DatagramWriter {
  package mutating func append(_ serial: KeptSerial) -> Bool {
    guard let at: Int = take(KeptSerial.byteCount) else { return false }
    buffer.set(serial.value, at: at)
    return true
  }
}
