// Facts about a folder: its owner, the room that is left, and the file system that it is on.

internal import Glibc

package struct FolderFacts: Equatable, Sendable {
  package var isFolder: Bool
  package var owner: UInt32
  package var mode: UInt32
  /// Why this process can make no file there, in words; nil if it can.
  package var fault: String?
  package var freeByteCount: UInt64
  package var isReadOnly: Bool
  /// `ext4`, `tmpfs`; nil where it is not told.
  package var fileSystem: String?

  package init(
    isFolder: Bool = true, owner: UInt32 = 0, mode: UInt32 = 0o700, fault: String? = nil,
    freeByteCount: UInt64 = 1 << 40,
    isReadOnly: Bool = false, fileSystem: String? = nil
  ) {
    self.isFolder = isFolder
    self.owner = owner
    self.mode = mode
    self.fault = fault
    self.freeByteCount = freeByteCount
    self.isReadOnly = isReadOnly
    self.fileSystem = fileSystem
  }

  /// ST_RDONLY of statvfs(3).
  private static let readOnlyFlag: UInt = 1

  /// Nil if there is nothing at `path`.
  package static func look(_ path: String) throws(SystemError) -> FolderFacts? {
    var information = stat()
    guard stat(path, &information) == 0 else {
      if errno == ENOENT { return nil }
      throw .last("stat \(path)")
    }
    var system = statvfs()
    try checkedCall("stat the file system of \(path)") { statvfs(path, &system) }
    let device = UInt64(information.st_dev)
    // As makedev(3) puts them together.
    let major = (device >> 8 & 0xfff) | (device >> 32 & ~0xfff)
    let minor = (device & 0xff) | (device >> 12 & ~0xff)
    let mounts = String(decoding: (try? Files.read("/proc/self/mountinfo")) ?? [], as: UTF8.self)
    return FolderFacts(
      isFolder: information.st_mode & S_IFMT == S_IFDIR, owner: information.st_uid, mode: information.st_mode & 0o7777,
      fault: Files.faultOfFolder(path), freeByteCount: UInt64(system.f_bavail) * UInt64(system.f_frsize),
      isReadOnly: system.f_flag & readOnlyFlag != 0, fileSystem: fileSystem(of: "\(major):\(minor)", in: mounts))
  }

  /// `NUMBER PARENT MAJOR:MINOR ROOT PATH OPTIONS… - TYPE SOURCE …`, a line each (proc_pid_mountinfo(5)).
  package static func fileSystem(of device: String, in mounts: String) -> String? {
    for line in mounts.split(separator: "\n") {
      let words = line.split(separator: " ")
      guard words.count > 3, words[2] == device, let dash = words.firstIndex(of: "-"), dash + 1 < words.count else {
        continue
      }
      return String(words[dash + 1])
    }
    return nil
  }
}
