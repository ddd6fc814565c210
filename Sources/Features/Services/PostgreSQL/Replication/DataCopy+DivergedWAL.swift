// A rewind or a new copy discards WAL that no other node has. A copy of it stays, for `pg_waldump`.

internal import Glibc
internal import Kernel
internal import Primitives

extension DataCopy {
  /// All kept WAL together. The oldest directories make room, and a longer tail is kept up to this size.
  private static let divergedLimit: UInt64 = 1 << 30

  /// - Parameter fork: nil if unknown; then the newest segments stay.
  func keepDivergedWAL(from fork: UInt64?) throws(HookEnd) {
    let written: [Segment] = cluster.wal.writtenSegments(from: fork ?? 0)
    let most: Int = Int(max(1, Self.divergedLimit / cluster.wal.segmentSize))
    let tail: ArraySlice<Segment> = fork == nil ? written.suffix(most) : written.prefix(most)
    guard let last = tail.last else { return }
    // The name is the same for a second attempt on the same data.
    let changedAt = Files.status(of: "\(cluster.wal.path)/\(last.name)")?.st_mtim.tv_sec ?? 0
    let parent = "\(cluster.store)/diverged"
    let directory = "\(parent)/\(changedAt)-\(last.name)"
    guard !Files.exists("\(directory)/\(last.name)") else { return }
    var count = tail.count
    for older in Files.entries(of: parent).sorted(by: >).map({ "\(parent)/\($0)" }) where older != directory {
      count += Files.entries(of: older).count
      if count > most { try cluster.remove([older]) }
    }
    try Files.makeOwnDirectory(directory)
    for segment in tail { try keepCopy(of: "\(cluster.wal.path)/\(segment.name)", as: "\(directory)/\(segment.name)") }
    cluster.session.notify(
      "kept \(tail.count) segment\(tail.count == 1 ? "" : "s") of diverged WAL in \(directory), "
        + "in case you need writes that the leader lacks"
    )
  }

  /// The copy has its name only once it is whole and on the disk.
  func keepCopy(of path: String, as copy: String) throws(HookEnd) {
    try checkRoom(
      [(Files.parent(of: copy), UInt64(Files.status(of: path)?.st_size ?? 0))], for: "a backup of this node's WAL",
      or: ", or delete any old directories in \(cluster.store)/diverged")
    try cluster.runOnFiles("dd", ["if=\(path)", "of=\(copy).new", "bs=1M", "conv=fsync", "status=none"])
    try Files.move("\(copy).new", to: copy)
    try? Files.synchronizeDirectory(of: copy)
  }
}
