// A WAL segment that stays readable after another program has removed it.

internal import Glibc
internal import Kernel

final class OpenSegment {
  let segment: Segment
  private let file: Int32

  init?(_ segment: Segment, in wal: WALDirectory) {
    let file = open("\(wal.path)/\(segment.name)", O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return nil }
    (self.segment, self.file) = (segment, file)
  }

  deinit { close(file) }

  func content(size: UInt64) throws(HookEnd) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: Int(size))
    guard pread(file, &bytes, bytes.count, 0) == bytes.count else {
      throw .tryAgain("cannot read the WAL file \(segment.name)")
    }
    return bytes
  }
}
