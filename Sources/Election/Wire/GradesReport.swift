// The entry of the heartbeat's part `grades`.

package import Primitives

package struct GradesReport: WireEntry, Equatable, Sendable {
  package static let byteCount: Int = 8

  package var grades: Grades?

  package init(_ grades: Grades?) { self.grades = grades }

  package init(_ bytes: UnsafeRawBufferPointer, at offset: Int) { grades = Grades(packed: bytes.u64(offset)) }
}

extension DatagramWriter {
  package mutating func append(_ report: GradesReport) -> Bool {
    guard let at: Int = take(GradesReport.byteCount) else { return false }
    buffer.set(report.grades?.packed ?? 0, at: at)
    return true
  }
}
