// Keeps the agent's heap near the size of its live data.

internal import Glibc

enum Allocator {
  /// M_TRIM_THRESHOLD, and glibc's first value for it.
  private static let trimThreshold: (parameter: Int32, byteCount: Int32) = (-1, 128 * 1024)

  /// glibc raises its thresholds whenever a large block is freed, unless a program sets one. Each thread would then keep room for
  /// its largest status. Swift's Glibc module does not declare `mallopt`.
  static func fixThresholds() {
    guard let set = dlsym(nil, "mallopt") else { return }
    let mallopt = unsafeBitCast(set, to: (@convention(c) (Int32, Int32) -> Int32).self)
    _ = mallopt(trimThreshold.parameter, trimThreshold.byteCount)
  }
}
