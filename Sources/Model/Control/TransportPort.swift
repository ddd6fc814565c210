// A port with its protocol, written as in `53/udp`.

package struct TransportPort: Codable, Hashable, Sendable, LosslessStringConvertible {
  package let number: UInt16
  package let isUDP: Bool

  package init(_ number: UInt16, isUDP: Bool = false) { (self.number, self.isUDP) = (number, isUDP) }

  /// A bare number means TCP.
  package init?(_ text: String) {
    let suffix: Substring = text.drop { $0 != "/" }
    guard let number: UInt16 = UInt16(text.dropLast(suffix.count)), number > 0, ["", "/tcp", "/udp"].contains(suffix)
    else { return nil }
    self.init(number, isUDP: suffix == "/udp")
  }

  package var description: String { "\(number)/\(isUDP ? "udp" : "tcp")" }
}
