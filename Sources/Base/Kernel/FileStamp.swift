// A cheap way to notice that a path leads to other content, also through symbolic links that were turned elsewhere.

internal import Glibc

package struct FileStamp: Equatable, Sendable {
  private let device: UInt64
  private let number: UInt64
  private let byteCount: Int64
  /// The inode's change time, which `cp -p` and `touch` cannot set back.
  package let changedUnixNanoseconds: Int64
  package let modifiedUnixSeconds: Int64
  package let isFolder: Bool

  package init(path: String) throws(SystemError) {
    var information = stat()
    try checkedCall("stat \(path)") { stat(path, &information) }
    (device, number, byteCount) = (UInt64(information.st_dev), UInt64(information.st_ino), Int64(information.st_size))
    changedUnixNanoseconds = Int64(information.st_ctim.tv_sec) &* 1_000_000_000 &+ Int64(information.st_ctim.tv_nsec)
    modifiedUnixSeconds = Int64(information.st_mtim.tv_sec)
    isFolder = information.st_mode & S_IFMT == S_IFDIR
  }
}
