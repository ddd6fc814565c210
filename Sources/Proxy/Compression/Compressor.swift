// One worker's encoders, and the memory that their output passes through. Only that worker's thread may use it.

internal import CCodecs
internal import HTTP1

/// The state of one response. Its compressor must get it back.
package struct Encoder {
  package let coding: Coding
  fileprivate let state: OpaquePointer
}

package final class Compressor {
  /// For one call. Even incompressible input of this size fits the area.
  package static let maximumInputByteCount = 512 << 10
  private static let areaByteCount = 768 << 10
  /// Before the output, for a response's head and a chunk's size.
  private static let headroom = 16 << 10

  package let area = UnsafeMutablePointer<UInt8>.allocate(capacity: Compressor.areaByteCount)
  package var budget = CompressionBudget()
  /// One for each coding. Most responses end within one call, so they all share it.
  private var spares: [3 of OpaquePointer?] = [nil, nil, nil]

  package init() {}

  deinit {
    area.deallocate()
    for place in spares.indices { spares[place].map(afloat_encoder_free) }
  }

  package func begin(_ wanted: Coding, orGzip: Bool, isWhole: Bool, cpuPercent: Int, now: Int64)
    throws(CompressionBudget.Limit) -> Encoder
  {
    let coding = try budget.admit(wanted, orGzip: orGzip, isWhole: isWhole, cpuPercent: cpuPercent, now: now)
    let state = spares[Int(coding.rawValue)].take() ?? afloat_encoder_new(Int32(coding.rawValue))
    if let state, afloat_encoder_begin(state) { return Encoder(coding: coding, state: state) }
    state.map(afloat_encoder_free)
    budget.release(coding)
    throw .memory
  }

  package func end(_ encoder: Encoder) {
    budget.release(encoder.coding)
    exchange(&spares[Int(encoder.coding.rawValue)], with: encoder.state).map(afloat_encoder_free)
  }

  /// Returns a chunk in `area`, and behind the last content the body's end too. Nil if the library fails.
  package func chunk(of content: UnsafeBufferPointer<UInt8>, isLast: Bool, _ encoder: Encoder)
    -> UnsafeMutableBufferPointer<UInt8>?
  {
    precondition(content.count <= Self.maximumInputByteCount)
    let (data, room) = (area + Self.headroom, Self.areaByteCount - Self.headroom - 16)
    let count =
      content.isEmpty && !isLast
      ? 0 : afloat_encode(encoder.state, content.baseAddress, content.count, isLast, data, room)
    if count < 0 { return nil }
    var (start, end) = (data, data + count)
    func append(_ text: StaticString) {
      end.update(from: text.utf8Start, count: text.utf8CodeUnitCount)
      end += text.utf8CodeUnitCount
    }
    if count > 0 {
      start -= ChunkEncoding.writeSizeLine(count, to: area)
      start.update(from: area, count: data - start)
      append(ChunkEncoding.separator)
    }
    if isLast { append(ChunkEncoding.end) }
    return .init(start: start, count: end - start)
  }
}
