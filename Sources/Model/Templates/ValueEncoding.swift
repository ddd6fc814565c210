// The bytes of a value that may stand in a place as they are. All others are percent-encoded.

package enum ValueEncoding: Sendable {
  /// For the operator's own text.
  case none
  /// In a header.
  case field
  /// For decoded bytes in a path.
  case path
  /// For a part of a client's request target. It encodes only the bytes that browsers would misread.
  case sent
  /// The same, where it is the value of a parameter.
  case sentValue
  /// For one segment of a path, or one value in a query.
  case component
  /// The same, for a value that the client has encoded already.
  case encodedComponent

  @inlinable package func keeps(_ byte: UInt8) -> Bool {
    switch self {
    case .none: true
    case .field: byte >= 32 && byte != 127 || byte == 9
    // pchar of RFC 3986 and "/".
    case .path: Self.isAmong(byte, 0x2fff_ffd2_0000_0000, 0x47ff_fffe_87ff_ffff)
    // Visible ASCII without " < > \ ^ ` { | }.
    case .sent: Self.isAmong(byte, 0xafff_fffa_0000_0000, 0x47ff_fffe_afff_ffff)
    // The same without # % & + ;
    case .sentValue: Self.isAmong(byte, 0xa7ff_f792_0000_0000, 0x47ff_fffe_afff_ffff)
    // Letters, digits and - . _ ~
    case .component: Self.isAmong(byte, 0x03ff_6000_0000_0000, 0x47ff_fffe_87ff_fffe)
    // Those, % and +.
    case .encodedComponent: Self.isAmong(byte, 0x03ff_6820_0000_0000, 0x47ff_fffe_87ff_fffe)
    }
  }

  /// The two words have a bit for each ASCII code.
  @inlinable static func isAmong(_ byte: UInt8, _ low: UInt64, _ high: UInt64) -> Bool {
    byte < 128 && ((byte < 64 ? low : high) &>> UInt64(byte & 63)) & 1 == 1
  }
}
