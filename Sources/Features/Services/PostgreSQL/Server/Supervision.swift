// Facts about a primary that its marks do not show, and that later comparisons need. They are files, to outlast the agent.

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
    noteRunAsPrimary()
    guard cluster.roles.isListLifted, cluster.hasData, !Files.exists("\(cluster.data)/standby.signal") else { return }
    _ = try? cluster.write(loneFile, "", mode: 0o644)
  }

  func forgetLoneCommits() {
    if hadLoneCommits { try? Files.remove(loneFile) }
  }

  // MARK: A replica that was started as a primary

  /// This file names a checkpoint that the server wrote as a primary, until the data streams again or is replaced.
  private var primaryFile: String { "\(cluster.configuration)/afloat.primary" }

  private var primaryCheckpoint: UInt64? { cluster.lines(of: primaryFile).first.flatMap { UInt64($0) } }

  /// The first checkpoint may be a restartpoint from an earlier term, so a later one replaces it.
  private func noteRunAsPrimary() {
    guard let control = ControlFile(in: cluster.data), control.isOfPrimary, !cluster.isNewBackup,
      let mark = Marks(comment: cluster.savedMarks?.comment).stretches.last, primaryCheckpoint ?? 0 <= mark.start
    else { return }
    _ = try? cluster.write(primaryFile, "\(control.checkpoint)\n", mode: 0o644)
  }

  func forgetRunAsPrimary() {
    if Files.exists(primaryFile) { try? Files.remove(primaryFile) }
  }

  /// Without `standby.signal`, a replica writes on in the same timeline, and its marks credit that WAL to the last leader.
  /// The place where it began is unknown, so nothing of that leader's term counts.
  func corrected(_ history: History) -> History {
    guard let last = history.stretches.last, let term = last.term, term.node != cluster.terms.node,
      let checkpoint = primaryCheckpoint, checkpoint >= last.start,
      checkpoint <= history.applied
    else { return history }
    let stretches: [Stretch] = history.stretches + [Stretch(term: nil, start: last.start)]
    return History(identity: history.identity, stretches: stretches, end: history.end, applied: history.applied)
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
    if report.isStreaming { forgetRunAsPrimary() }
    // A process that has outlived its lease can only be restarted by hand.
    let isDeposed: Bool =
      report.role == .leader && !cluster.terms.isLeading && report.start == cluster.session.led?.start
    if report.role == .follower || isDeposed { cluster.session.led = nil }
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
