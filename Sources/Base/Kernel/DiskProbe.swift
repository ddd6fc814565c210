// Finds a disk that hangs or refuses writes, before a failover needs it. A thread of its own syncs one byte to a file without a name.

internal import Glibc
package import Primitives
internal import Synchronization

package final class DiskProbe: Sendable {
  package enum Fault: Sendable {
    case hangs, isFull, refusesWrites

    package func message(about directory: String) -> String {
      switch self {
      case .hangs: "the disk of \(directory) hangs"
      case .isFull: "the disk of \(directory) is full"
      case .refusesWrites: "the disk of \(directory) is read-only or broken"
      }
    }
  }

  private struct State: Sendable {
    var startedAt: Instant?
    var isRunning: Bool = false
    var hasWritten: Bool = false
    var lastCode: Int32 = 0
    var fault: Fault?
  }

  private static let interval: TimeSpan = .seconds(3)
  private static let timeout: TimeSpan = .seconds(10)
  /// O_TMPFILE, which Swift does not import.
  private static let unnamed: Int32 = 0o20_000_000 | O_DIRECTORY

  package let directory: String
  private let leastRoom: UInt64
  private let state: Mutex<State> = Mutex(State())

  /// The disk counts as full if users other than root have less than `leastRoom` bytes left.
  package init(_ directory: String, leastRoom: UInt64 = 0) { (self.directory, self.leastRoom) = (directory, leastRoom) }

  /// Never blocks. It starts a write if one is due, and returns the result of the earlier ones.
  package func poll(now: Instant) -> Fault? {
    state.withLock { state in
      let age: TimeSpan = state.startedAt.map { now - $0 } ?? Self.interval
      if state.isRunning { return age >= Self.timeout ? .hangs : state.fault }
      if age >= Self.interval {
        state.startedAt = now
        state.isRunning = (try? Threads.start("disk probe") { self.note(self.writeByte()) }) != nil
      }
      return state.fault
    }
  }

  private func note(_ code: Int32) {
    state.withLock { state in
      (state.isRunning, state.hasWritten) = (false, state.hasWritten || code == 0)
      // A single error may pass.
      switch exchange(&state.lastCode, with: code) == 0 ? 0 : code {
      case ENOSPC, EDQUOT: state.fault = .isFull
      case EIO: state.fault = .refusesWrites
      // The agent's sandbox shows some healthy directories as read-only from the start.
      case EROFS where state.hasWritten: state.fault = .refusesWrites
      default: state.fault = nil
      }
    }
  }

  /// Returns the error's number, or 0.
  private func writeByte() -> Int32 {
    let file: Int32 = open(directory, Self.unnamed | O_WRONLY | O_CLOEXEC, 0o600)
    guard file >= 0 else { return errno }
    defer { close(file) }
    var volume: statvfs = statvfs()
    if fstatvfs(file, &volume) == 0, UInt64(volume.f_bavail) * UInt64(volume.f_frsize) < leastRoom { return ENOSPC }
    return write(file, "x", 1) == 1 && fdatasync(file) == 0 ? 0 : errno
  }
}
