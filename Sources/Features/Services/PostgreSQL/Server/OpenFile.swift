// A file that is read in parts. It stays readable after another program has removed it.

internal import Glibc

final class OpenFile {
  private let file: Int32

  init?(_ path: String) {
    file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
    if file < 0 { return nil }
  }

  deinit { if file >= 0 { close(file) } }

  /// The result is shorter at the end of the file, and empty after an error.
  func read(_ count: Int, at offset: Int) -> [UInt8] {
    [UInt8](unsafeUninitializedCapacity: count) { $1 = max(0, pread(file, $0.baseAddress, count, offset)) }
  }
}
