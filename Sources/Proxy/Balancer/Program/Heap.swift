// The allocator's heap, of all threads.

internal import Glibc

enum Heap {
  /// Returns the pages of all free blocks to the kernel. Swift's Glibc module does not declare this extension of glibc.
  static func releaseFreePages() {
    guard let trim = dlsym(nil, "malloc_trim") else { return }
    _ = unsafeBitCast(trim, to: (@convention(c) (Int) -> Int32).self)(0)
  }
}
