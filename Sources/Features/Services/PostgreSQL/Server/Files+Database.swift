// The file operations of the hooks. They run as PostgreSQL's user, so no link leads anywhere that this user may not go.

internal import Glibc
internal import Kernel
internal import Primitives

extension Files {
  /// True if the file had another content. It is replaced in one piece, unless its directory is full or belongs to root.
  @discardableResult
  static func update(_ path: String, with bytes: [UInt8], mode: UInt32) throws(HookEnd) -> Bool {
    if (try? read(path)) == bytes { return false }
    unlink(path + ".new")
    do throws(SystemError) { try replace(path, with: bytes, mode: mode) } catch {
      unlink(path + ".new")
      if [ENOSPC, EDQUOT, EACCES].contains(error.code), overwrite(path, with: bytes) { return true }
      guard error.code == EACCES else { throw .tryAgain("\(error)") }
      throw .notHere(refusal(of: parent(of: path)))
    }
    return true
  }

  static func refusal(of directory: String) -> String {
    "the user postgres cannot write to \(directory): run chown -R postgres: \(directory)"
  }

  /// Blank lines cover the rest of the earlier text, so a crash before the truncation leaves none of it.
  private static func overwrite(_ path: String, with bytes: [UInt8]) -> Bool {
    let file: Int32 = open(path, O_WRONLY | O_CLOEXEC)
    guard file >= 0 else { return false }
    defer { close(file) }
    let size: Int = lseek(file, 0, SEEK_END)
    let padded: [UInt8] = bytes + repeatElement(10, count: max(0, size - bytes.count))
    guard size < bytes.count ? posix_fallocate(file, 0, bytes.count) == 0 : true else { return false }
    return pwrite(file, padded, padded.count, 0) == padded.count && ftruncate(file, bytes.count) == 0
      && fsync(file) == 0
  }

  static func makeOwnDirectory(_ path: String) throws(HookEnd) {
    guard !exists(path) else { return }
    try retriable { try makeDirectories(path, mode: 0o700) }
    try? synchronizeDirectory(of: path)
  }

  static func move(_ path: String, to other: String) throws(HookEnd) { try retriable { try rename(path, to: other) } }

  /// None if the file cannot be read.
  static func lines(of path: String) -> [String] {
    let all = ((try? read(path)) ?? []).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    return all.dropLast().map { String(decoding: $0, as: UTF8.self) }
  }

  /// The names in a directory; none if it cannot be read.
  static func entries(of directory: String) -> [String] { (try? names(in: directory)) ?? [] }

  /// Of a link itself.
  static func status(of path: String) -> stat? {
    var status = stat()
    return lstat(path, &status) == 0 ? status : nil
  }

  static func parent(of path: String) -> String { String(path[..<(path.lastIndex(of: "/") ?? path.endIndex)]) }

  static func isLink(_ path: String) -> Bool { status(of: path).map { $0.st_mode & S_IFMT == S_IFLNK } ?? false }

  static func linkTarget(of path: String) -> String? {
    var room = [UInt8](repeating: 0, count: 4096)
    let count: Int = readlink(path, &room, room.count)
    return count > 0 ? String(decoding: room[..<count], as: UTF8.self) : nil
  }

  /// The time since the last change.
  static func age(of path: String) -> TimeSpan? {
    status(of: path).map { .seconds(Clock.unixNanoseconds / 1_000_000_000 - Int64($0.st_mtim.tv_sec)) }
  }

  /// Nil if the directory does not exist.
  static func freeBytes(in directory: String) -> UInt64? {
    var volume = statvfs()
    return statvfs(directory, &volume) == 0 ? UInt64(volume.f_bavail) * UInt64(volume.f_frsize) : nil
  }
}
