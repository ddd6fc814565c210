// An operator's page for errors that the balancer answers itself.

package struct ErrorPage: Codable, Equatable, Sendable {
  package static let maximumByteCount = 256 * 1024

  package var statuses: ClosedRange<Int>
  package var path: String
  /// The status that the file states in a head of its own.
  package var status: Int?
  /// Whole lines with their CR LF.
  package var fields = ""
  /// One character for each byte, since messages carry text more compactly than arrays.
  private var content = ""

  package init(statuses: ClosedRange<Int>, path: String) {
    self.statuses = statuses
    self.path = path
  }

  package var body: [UInt8] {
    get { content.unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) } }
    set { content = String(decoding: newValue.map(UInt16.init), as: UTF16.self) }
  }
}
