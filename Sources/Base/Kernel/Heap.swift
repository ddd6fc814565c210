// The allocator's heap, of all threads.

internal import CLinux

package enum Heap {
  /// glibc's first value.
  private static let trimThreshold: Int32 = 128 * 1024

  /// Returns the pages of all free blocks to the kernel.
  package static func releaseFreePages() { malloc_trim(0) }

  /// glibc raises its thresholds whenever a large block is freed, unless a program sets one. Each thread would then keep room for
  /// its largest message.
  package static func fixThresholds() { mallopt(M_TRIM_THRESHOLD, trimThreshold) }
}
