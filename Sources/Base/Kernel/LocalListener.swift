// A listening Unix socket at a path that another program may still use, in a directory that another user may own.

internal import CLinux
internal import Glibc

package struct LocalListener: Hashable, Sendable {
  private static let backlog: Int32 = 128

  package let path: String
  /// Names or numbers. Nil: those of this process.
  private let user: String?
  private let group: String?
  private let mode: UInt32

  package init(path: String, user: String?, group: String?, mode: UInt32) {
    (self.path, self.user, self.group, self.mode) = (path, user, group, mode)
  }

  /// Replaces only a socket on which nobody listens. No client can connect before the owner and the mode are set.
  package func open() throws(SystemError) -> FileDescriptor {
    guard let owner: UInt32 = user.map(Users.identifier(ofUser:)) ?? .max,
      let members: UInt32 = group.map(Users.identifier(ofGroup:)) ?? .max
    else { throw SystemError("find the user or group of \(path)", code: ENOENT) }
    try makeDirectories()
    try removeLeftover()
    let kind: Int32 = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
    let raw: Int32 = try checkedCall("create a socket") { socket(AF_UNIX, kind, 0) }
    let listener: FileDescriptor = FileDescriptor(owning: raw)
    var address: sockaddr_un = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8.prefix($0.count - 1)) }
    try checkedCall("listen on \(path)") {
      withUnsafePointer(to: address) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
          bind(raw, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
        }
      }
    }
    // The directory's owner could put a symbolic link in the socket's place.
    try checkedCall("change the owner of \(path)") { lchown(path, owner, members) }
    try checkedCall("change the mode of \(path)") { fchmodat(AT_FDCWD, path, mode, AT_SYMLINK_NOFOLLOW) }
    try checkedCall("listen on \(path)") { listen(raw, Self.backlog) }
    return listener
  }

  /// The agent's umask would shut the socket's users out of a new directory.
  private func makeDirectories() throws(SystemError) {
    var directory: String = ""
    for name in path.split(separator: "/").dropLast() {
      directory += "/" + name
      guard !Files.exists(directory) else { continue }
      try Files.makeDirectories(directory, mode: 0o755)
      try checkedCall("change the mode of \(directory)") { fchmodat(AT_FDCWD, directory, 0o755, AT_SYMLINK_NOFOLLOW) }
    }
  }

  private func removeLeftover() throws(SystemError) {
    var file: stat = stat()
    guard lstat(path, &file) == 0 else { return }
    guard file.st_mode & S_IFMT == S_IFSOCK else { throw SystemError("listen on \(path)", code: EEXIST) }
    let probe: Int32 = afloat_connect_local(path, 1)
    let isDead: Bool = probe < 0 && errno == ECONNREFUSED
    if probe >= 0 { close(probe) }
    guard isDead else { throw SystemError("listen on \(path)", code: EADDRINUSE) }
    try Files.remove(path)
  }
}
