// Whether the server here committed anything outside the service's terms that the leader lacks. The WAL tells.

internal import Primitives
internal import Services

struct OwnWrites {
  /// A record's header ends with its checksum, so this much of it identifies the record.
  private static let headerSize: UInt64 = 24

  let cluster: DebianCluster
  let history: History
  private var records: WALRecords { WALRecords(cluster) }

  func exist(beside leader: ServerState, _ remote: Connection) throws(HookEnd) -> Bool {
    func isShared(before position: UInt64) throws(HookEnd) -> Bool? {
      try WALSample(before: position, in: cluster.wal)?.matches(remote)
    }
    let shared = min(history.end(sharedWith: leader.history) ?? 0, history.applied)
    let oldest = records.oldestPosition(before: history.applied)
    // Restored data leaves the leader's history earlier than its marks say.
    let isWhole = try isShared(before: shared) == true && oldest <= shared
    let coverage = try coverage(from: isWhole ? shared : oldest, oldest: oldest, isWhole: isWhole)
    for gap in coverage.gaps.reversed() {
      // The removed WAL before such a gap may have had writes.
      let beginning = !isWhole && gap.lowerBound == oldest ? oldest + WALDirectory.pageSize / 2 : nil
      guard let write = try records.lastCommit(in: gap) ?? beginning else { continue }
      // A page's header may split that of the record, and is the same in both histories.
      var end: UInt64 = write + Self.headerSize
      if write % WALDirectory.pageSize + Self.headerSize > WALDirectory.pageSize {
        end += WALDirectory.pageHeaderSize(at: end, size: cluster.wal.segmentSize)
      }
      if let isShared = try isShared(before: min(end, history.applied)) { return !isShared }
      // The leader has removed that WAL, so the marks decide. They say nothing about a primary's time after its last term.
      return write >= shared || (cluster.state.keepsWALForRewind && coverage.signsOfTerms.allSatisfy { $0 < write })
    }
    return false
  }

  /// - Parameter isWhole: the leader is known to have all WAL before `start`.
  private func coverage(from start: UInt64, oldest: UInt64, isWhole: Bool) throws(HookEnd) -> TermCoverage {
    var coverage = TermCoverage(history: history, start: start, firstTerm: cluster.terms.firstTerm)
    // A leader's last record before a clean stop reaches its replicas, and its next start writes none.
    // The search begins with a segment, because a switch leaves the last pages of one empty.
    let size = cluster.wal.segmentSize
    let first = max(oldest, (start - min(start, WALDirectory.pageSize)) / size * size)
    (coverage.stops, coverage.heartbeats) = try records.stopsAndHeartbeats(in: first..<max(first, history.applied))
    if cluster.state.hadLoneCommits { coverage.loneCommitsEnd = cluster.state.loneCommitsEnd ?? .max }
    // A long run by hand has recycled the WAL of its own start.
    if !isWhole, coverage.signsOfTerms.allSatisfy({ $0 < start }) { coverage.stops.append(start) }
    return coverage
  }
}
