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

  /// Further tablespaces are not probed.
  private static let maximumTablespaceCount: Int = 32
  private static let leastTablespaceRoom: UInt64 = 1 << 20

  /// The check's own write reaches only the WAL. A full or slow tablespace is only reported, because the next leader's would be too.
  private func diskFaults() -> [(fault: DiskProbe.Fault, message: String)] {
    let links: String = "\(cluster.data)/pg_tblspc"
    let tablespaces: [String] = Files.entries(of: links).sorted().prefix(Self.maximumTablespaceCount)
      .compactMap { Files.linkTarget(of: "\(links)/\($0)") }
    let known: [DiskProbe] = cluster.session.diskProbes
    cluster.session.diskProbes = ([cluster.data] + tablespaces).map { path in
      known.first { $0.directory == path } ?? DiskProbe(path, leastRoom: Self.leastTablespaceRoom)
    }
    return cluster.session.diskProbes.compactMap { probe in
      probe.poll(now: Clock.monotonic).map { ($0, $0.message(about: probe.directory)) }
    }
  }

  var diskProblem: String? { fullDisk ?? diskFaults().first?.message }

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
    // A replica with a broken disk may have the newest writes, so it remains the last resort.
    if let message: String = diskFaults().first(where: { $0.fault == .refusesWrites })?.message {
      if report.role == .leader { (report.isFit, report.reason) = (false, message) } else { report.isDelayed = true }
    }
    let fault = fullDisk
    let lasted: TimeSpan = cluster.session.fullDisk.time(of: fault == nil || report.isStreaming ? nil : report.role)
    guard let fault else { return }
    let hasWaited: Bool = lasted >= Self.fullDiskGracePeriod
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
