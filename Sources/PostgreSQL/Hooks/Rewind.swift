// A former leader usually has a few writes that its successor never got. `pg_rewind` takes them back and copies only the blocks that
// they touched, where a new copy would take hours.

internal import Kernel
internal import Primitives
internal import Services

extension DebianCluster {
  /// Outside the data folder, from which `pg_rewind` removes every file that the leader lacks.
  var tornMark: String { "\(configuration)/afloat.rewinding" }
  /// A rewind has begun and not ended. The data is a mix of two states, and only a new copy mends it.
  var isTorn: Bool { Files.exists(tornMark) }

  /// True if the copy follows the leader afterwards.
  func rewind(to address: String) -> Bool {
    do throws(HookEnd) {
      let leader = try connect(to: address)
      let other = try ServerState(leader)
      guard other.isLeader, let here = try check().history, let fork = other.marks.fork(of: here) else { return false }
      // The leader's control file names its new timeline only after a checkpoint.
      try leader.ask("checkpoint")
      guard try keepsLog(leader, from: fork) else { return false }
      try stop(inOrder: true)
      let arguments = [
        "--target-pgdata=\(data)", "--no-ensure-shutdown",
        "--source-server=\(access(to: address, as: "afloat-copy")) dbname=postgres",
      ]
      try runTool("pg_rewind", arguments + ["--dry-run"])
      try write(tornMark, "", mode: 0o644)
      try runTool("pg_rewind", arguments)
      _ = try setSource(address)
      try replay(from: leader)
      try remove([tornMark])
      // `pg_rewind` also ends well where it sees nothing to do.
      return try ServerState(connect()).marks.stretches.last != here.stretches.last
    } catch { return false }
  }

  /// The server answers once it has replayed up to the end of the rewind. It may take long, as long as it is on its way there.
  private func replay(from leader: Connection) throws(HookEnd) {
    if (try? startFollowing()) != nil { return }
    let deadline = Clock.monotonic + .seconds(3600)
    while postmaster != nil, Clock.monotonic < deadline, try leader.holds("not pg_is_in_recovery()") {
      if (try? waitForAnswer()) != nil { return }
    }
    throw .tryAgain("the rewound copy does not start")
  }
}
