// Two facts about a primary that its WAL does not show, and that `OwnWrites` needs later. Both are files, to outlast the agent.

internal import Kernel
internal import Primitives
internal import Services

struct Supervision {
  let cluster: DebianCluster

  // MARK: Commits without replicas

  private var loneFile: String { "\(cluster.configuration)/afloat.unreplicated" }

  /// Somebody let this primary acknowledge writes without its replicas, and no other node is known to have caught up since.
  var hadLoneCommits: Bool { Files.exists(loneFile) }

  /// Comes before each hook, since a hook restores Afloat's settings.
  func noteChangesByHand() {
    if cluster.terms.isPaused { cluster.session.led = nil }
    guard cluster.roles.isListLifted, cluster.hasData, !Files.exists("\(cluster.data)/standby.signal") else { return }
    _ = try? cluster.write(loneFile, "", mode: 0o644)
  }

  func forgetLoneCommits() {
    if hadLoneCommits { try? Files.remove(loneFile) }
  }

  // MARK: Restarts of a leader

  private var restartFile: String { "\(cluster.configuration)/afloat.restarted" }
  /// A primary that ran longer than this after its term may have been used by hand.
  private static let demotionTime = TimeSpan.seconds(60)

  /// The WAL in which the leader was last restarted, as by a package update, and then demoted at once.
  /// The gate was shut meanwhile, and the commits of local programs waited for replicas.
  var watchedRestart: ClosedRange<UInt64>? {
    let ends = cluster.lines(of: restartFile).compactMap { UInt64($0) }
    return ends.count == 2 && ends[0] <= ends[1] ? ends[0]...ends[1] : nil
  }

  func note(_ report: CopyReport) {
    if report.role == .follower { cluster.session.led = nil }
    guard report.role == .leader, cluster.terms.isLeading, !cluster.terms.isPaused, let end = report.history?.end else {
      return
    }
    cluster.session.led = (report.start, end, Clock.monotonic)
  }

  func noteDemotion(of primary: ServerState) {
    guard let led = cluster.session.led, led.start != primary.start, Clock.monotonic < led.at + Self.demotionTime else {
      return
    }
    _ = try? cluster.write(restartFile, "\(led.position)\n\(primary.end)\n", mode: 0o644)
  }
}
