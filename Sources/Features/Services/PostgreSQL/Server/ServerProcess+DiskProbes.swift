// The check's own write reaches only the WAL, so probes cover the disks of the data directory and the tablespaces. A full or slow
// tablespace is only reported, because the same queries would do the same to the next leader.

internal import Kernel
internal import Primitives
internal import Services

extension ServerProcess {
  /// Further tablespaces are not probed.
  private static let maximumTablespaceCount: Int = 32
  private static let leastTablespaceRoom: UInt64 = 1 << 20

  private func diskFaults() -> [(fault: DiskProbe.Fault, message: String)] {
    let links: String = "\(cluster.data)/pg_tblspc"
    let tablespaces: [String] = ((try? Files.names(in: links)) ?? []).sorted().prefix(Self.maximumTablespaceCount)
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

  /// A replica with such a disk may have the newest writes, so it remains the last resort.
  func judgeBrokenDisk(_ report: inout CopyReport) {
    guard let message: String = diskFaults().first(where: { $0.fault == .refusesWrites })?.message else { return }
    if report.role == .leader { (report.isFit, report.reason) = (false, message) } else { report.isDelayed = true }
  }
}
