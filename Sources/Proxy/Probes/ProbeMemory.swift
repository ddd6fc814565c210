// The memory and the compiled patterns that the checks of one thread share.

internal import HTTP1
internal import Patterns

typealias Text = UnsafeBufferPointer<UInt8>

/// A pattern that bodies of answers are searched for; freed with its last user.
package final class BodyPattern {
  let pattern: Pattern

  /// Nil if it is none, which the settings have found out before.
  package init?(_ text: String) {
    guard let pattern = try? Pattern(text) else { return nil }
    self.pattern = pattern
  }

  deinit { pattern.deallocate() }
}

/// Memory of all checks of a thread, which are looked at one after the other.
package final class ProbeMemory {
  static let headLimits: HeadLimits = HeadLimits(headByteCount: 64 * 1024, fieldCount: 1_000)
  static let readByteCount = 16 * 1024
  let area = UnsafeMutablePointer<UInt8>.allocate(capacity: readByteCount)
  let scratch = HeadScratch(fieldCount: ProbeMemory.headLimits.fieldCount)
  let matcher = PatternMatcher()

  package init() {}

  deinit {
    area.deallocate()
    scratch.deallocate()
    matcher.deallocate()
  }
}
