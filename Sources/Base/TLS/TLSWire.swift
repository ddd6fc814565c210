// The ciphertext of one thread, behind a BIO of our own. All sessions of the thread share it, and it is empty between their turns.
// OpenSSL never touches a socket, so one receive and one send cover many records, and a write never has to be repeated.

internal import COpenSSL

package struct TLSWire {
  package static let areaByteCount = 64 * 1024

  struct State {
    var input = UnsafeBufferPointer<UInt8>(start: nil, count: 0)
    var output = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: 1)
    var outputCount = 0
    var method: OpaquePointer?
    let area = UnsafeMutablePointer<UInt8>.allocate(capacity: TLSWire.areaByteCount)
  }

  let state = UnsafeMutablePointer<State>.allocate(capacity: 1)

  package init() { state.initialize(to: State()) }

  /// No session of this wire may be left.
  package func deallocate() {
    BIO_meth_free(state.pointee.method)
    state.pointee.output.deallocate()
    area.deallocate()
    state.deallocate()
  }

  /// Room for received ciphertext.
  package var area: UnsafeMutablePointer<UInt8> { state.pointee.area }

  /// The records that the last calls of a session made. They stay valid until the next call.
  package func takeOutput() -> UnsafeBufferPointer<UInt8> {
    defer { state.pointee.outputCount = 0 }
    return UnsafeBufferPointer(start: state.pointee.output.baseAddress, count: state.pointee.outputCount)
  }

  /// The BIO's data has to be a session's state.
  func makeBIO() -> OpaquePointer? {
    if state.pointee.method == nil { state.pointee.method = Self.makeMethod() }
    return state.pointee.method.flatMap { BIO_new($0) }
  }

  private static func makeMethod() -> OpaquePointer? {
    guard let method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "afloat") else { return nil }
    BIO_meth_set_read_ex(method) { bio, destination, room, taken in
      let session = TLSSession(BIO_get_data(bio))
      let count = session.state.pointee.abuse == nil ? session.wire.read(into: destination!, room) : 0
      taken!.pointee = count
      if count == 0 { BIO_set_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY) }
      return count > 0 ? 1 : 0
    }
    BIO_meth_set_write_ex(method) { bio, bytes, count, taken in
      TLSSession(BIO_get_data(bio)).wire.append(bytes!, count)
      taken!.pointee = count
      return 1
    }
    BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
    return method
  }

  private func read(into destination: UnsafeMutableRawPointer, _ room: Int) -> Int {
    let input = state.pointee.input
    let count = min(room, input.count)
    if count == 0 { return 0 }
    destination.copyMemory(from: input.baseAddress!, byteCount: count)
    state.pointee.input = UnsafeBufferPointer(rebasing: input[count...])
    return count
  }

  /// The area grows to the largest single write or handshake flight.
  private func append(_ bytes: UnsafeRawPointer, _ count: Int) {
    let used = state.pointee.outputCount
    if used + count > state.pointee.output.count {
      let larger = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: 2 * (used + count))
      larger.baseAddress!.initialize(from: state.pointee.output.baseAddress!, count: used)
      state.pointee.output.deallocate()
      state.pointee.output = larger
    }
    UnsafeMutableRawPointer(state.pointee.output.baseAddress! + used).copyMemory(from: bytes, byteCount: count)
    state.pointee.outputCount = used + count
  }
}
