// The output of a program, as lines for a log.

internal import Primitives

/// Bytes into lines of text. A line that is too long is cut, what follows of it is dropped.
package struct OutputLines {
  package static let longestLine = 512
  private var partial: [UInt8] = []
  private var isCut = false

  package init() {}

  package mutating func take(_ bytes: some Sequence<UInt8>, _ line: (String) -> Void) {
    for byte in bytes {
      if byte == 10 {
        finish(line)
      } else if partial.count < Self.longestLine {
        partial.append(byte)
      } else {
        isCut = true
      }
    }
  }

  /// Call at the end: a last line may lack its newline. Lines of nothing are left out.
  package mutating func finish(_ line: (String) -> Void) {
    let text = String(decoding: partial.trimmingEnd { $0 <= 32 }, as: UTF8.self)
    if !text.isEmpty { line(Sandbox.explained(isCut ? text + " …" : text)) }
    partial = []
    isCut = false
  }
}
