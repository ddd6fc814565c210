// A server with a full disk leaves the lead to others. The members' disks often fill together, and then one has to lead all the
// same: clients can still read, and an operator can drop data.

internal import Kernel
internal import Primitives
internal import Services

extension ServerProcess {
  /// Two WAL segments of the usual size.
  static let leastRoom: UInt64 = 32 << 20
  /// The replicas report their own disks within this time, and a healthy one takes over.
  private static let fullDiskGracePeriod = TimeSpan.milliseconds(2500)

  private func room(in directory: String) -> UInt64 { Files.freeBytes(in: directory) ?? .max }

  /// Nil while there is room.
  var fullDisk: String? {
    [(cluster.data, Self.leastRoom), (cluster.wal.path, max(Self.leastRoom, 2 * cluster.wal.segmentSize))].first {
      room(in: $0.0) < $0.1
    }
    .map { "the disk of \($0.0) is full" }
  }

  /// Marks the report as unfit, unless the full disk is the lesser evil.
  func judgeDisk(_ report: inout CopyReport) {
    judgeBrokenDisk(&report)
    let fault = fullDisk
    let state = fault == nil || report.isStreaming ? nil : report.role
    if state != cluster.session.fullDisk?.role { cluster.session.fullDisk = state.map { ($0, Clock.monotonic) } }
    guard let fault else { return }
    let hasWaited = cluster.session.fullDisk.map { Clock.monotonic >= $0.since + Self.fullDiskGracePeriod } ?? false
    if report.role == .leader {
      // Without room for the next segment the server would crash.
      if !hasWaited, room(in: cluster.data) > 1 << 20, room(in: cluster.wal.path) > cluster.wal.segmentSize + 4 << 20 {
        return
      }
    } else if hasWaited, room(in: cluster.wal.path) > cluster.wal.segmentSize {
      // Nobody else leads. A promotion needs room for one segment.
      report.isDelayed = true
      return
    }
    (report.isFit, report.reason) = (false, fault)
  }
}
