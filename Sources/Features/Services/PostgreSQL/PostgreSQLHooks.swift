// The hooks, as a process of PostgreSQL's user: one for each line of its input. docs/reference/postgresql.md says what each does.

internal import Control
internal import DebianPostgreSQL
internal import FoundationEssentials
internal import Glibc
internal import Kernel
internal import Primitives
internal import Services

package enum PostgreSQLHooks {
  /// Clients may be waiting for these hooks, and for the looks that follow them so soon.
  private static let urgent = ["promote", "follow", "demote", "sync"]
  private static let hurry = TimeSpan.milliseconds(700)

  /// It belongs to PostgreSQL's user, and the agent's unit removes its parent at its end, also after a crash.
  package static func runDirectory(of cluster: String) -> String { "\(runParent)/\(cluster)" }
  /// It outlasts the agent, as does a hook that an operator runs by hand.
  package static func lockFile(of cluster: String) -> String { "/run/afloat-postgresql-\(cluster).lock" }
  package static let runParent: String = "/run/afloat-postgresql"

  /// Answers calls until the end of the input, which is a socket. Returns the exit status.
  package static func serve() -> Int32 {
    // The caller closes the socket when a hook takes too long. systemd then ends the hook's children.
    try? Threads.start("hang-up") {
      var input: pollfd = pollfd(fd: STDIN_FILENO, events: 0, revents: 0)
      while poll(&input, 1, -1) < 0, errno == EINTR {}
      _exit(0)
    }
    let session = Session()
    defer { session.permit.waitForEnd() }
    while let line = readLine() {
      guard let call = try? JSONDecoder().decode(HookCall.self, from: Data(line.utf8)) else { return 6 }
      var environment: [String: String] = [:]
      for pair in call.environment {
        environment[String(pair.prefix { $0 != "=" })] = String(pair.drop { $0 != "=" }.dropFirst())
      }
      Terminal.write(json(answer(call.words, environment, session)) + "\n")
    }
    return 0
  }

  private static func answer(_ words: [String], _ environment: [String: String], _ session: Session) -> HookAnswer {
    do throws(HookEnd) {
      guard geteuid() != 0 else { throw .nowhere("the hooks do not run as root") }
      let cluster = try DebianCluster(HookTerms(environment), session)
      if words == ["review"] { return review(cluster) }
      loadState(cluster)
      if words == ["release"] { return HookAnswer(status: 0, reason: try cluster.starts.release()) }
      if words == ["halt"] { return HookAnswer(status: 0, reason: try cluster.starts.halt()) }
      let isNewTerm: Bool = session.term != nil && cluster.terms.term != session.term
      if cluster.terms.term != session.term {
        (session.term, session.comparedSince) = (cluster.terms.term, Clock.monotonic)
      }
      if exchange(&session.secret, with: cluster.terms.secret) != cluster.terms.secret {
        session.upkeepAt = Clock.monotonic
      }
      if cluster.runsAsFollower { session.permit.revokeIfExpired(PermitFile(cluster)) }
      cluster.roles.noteLiftedList()
      // Clients wait for a candidate's check. A paused or closed standby needs its housekeeping to have a position.
      if isNewTerm, !cluster.terms.isPaused, cluster.runsAsFollower, !cluster.roles.isClosedStandby {
        session.hurriesUntil = Clock.monotonic + hurry
      }
      if words.first == "check" { return look(cluster) }
      if urgent.contains(words.first ?? "") { session.hurriesUntil = Clock.monotonic + hurry }
      session.upkeepAt = Clock.monotonic
      var report: CopyReport?
      defer { session.promotedEnd = words.first == "promote" ? report?.history?.end : nil }
      do throws(HookEnd) { report = try change(cluster, words) } catch {
        guard error.isPassing, cluster.postmaster == nil, let cause = cluster.process.replayError else { throw error }
        throw .tryAgain(cause)
      }
      // The agent would ask for a look next.
      if ["promote", "follow", "sync"].contains(words[0]) { report = try? cluster.checkHook.report() }
      return HookAnswer(status: 0, output: report.map(json) ?? "")
    } catch {
      return HookAnswer(status: error.status, reason: error.reason)
    }
  }

  /// Writes nothing. The output has three lines: the port, any reason why Afloat cannot run this PostgreSQL, and any `trust` rule
  /// that it would wake. The reason is the error in `postgresql.settings`.
  private static func review(_ cluster: DebianCluster) -> HookAnswer {
    let (files, wanted) = (cluster.settingsFiles, cluster.terms.settings ?? [])
    let error: String? = files.missingLibrary(in: wanted) ?? files.error(in: wanted, within: .seconds(5))
    let installed = InstalledCluster(
      version: "\(cluster.terms.version)", name: cluster.terms.cluster, port: UInt16(cluster.port) ?? 0)
    let obstacle: String? = installed.obstacle(logLevel: wanted.last { $0.name == "wal_level" }?.value)
    let trust: String? = cluster.isManaged ? nil : installed.dormantTrustError
    return HookAnswer(status: 0, output: "\(cluster.port)\n\(obstacle ?? "")\n\(trust ?? "")", reason: error ?? "")
  }

  private static func loadState(_ cluster: DebianCluster) {
    let file: StateFile = cluster.stateFile
    file.load()
    // The state outlasts `pg_dropcluster`, and says nothing about a new cluster of the same name.
    if !cluster.isManaged, file.value != StoredState(), !Files.exists(cluster.dataCopy.tornMark) {
      try? file.update { $0 = StoredState() }
      try? cluster.remove([cluster.dataCopy.aside])
    }
    if !cluster.session.hasMigrated {
      cluster.session.hasMigrated = (try? file.migrateMarkers(from: cluster.configuration)) != nil
    }
  }

  private static func change(_ cluster: DebianCluster, _ words: [String]) throws(HookEnd) -> CopyReport? {
    // A hook that an earlier agent left behind may still run.
    let lock = try retriable { try Files.lock(lockFile(of: "\(cluster.terms.version)-\(cluster.terms.cluster)")) }
    guard let lock else { throw .tryAgain("another hook is still running") }
    defer { withExtendedLifetime(lock) {} }
    switch (words.first, words.count) {
    case ("promote", 1): try cluster.roles.promote()
    case ("demote", 1): return try cluster.roles.demote()
    case ("restart", 1): try cluster.roles.restart()
    case ("follow", 2): try cluster.roles.follow(words[1])
    case ("rebuild", 2): try cluster.dataCopy.rebuild(words[1])
    case ("sync", 2...): try cluster.roles.acknowledge(Array(words.dropFirst()))
    default: throw .nowhere("'\(words.joined(separator: " "))' is not a hook (see afloat-postgresql --help)")
    }
    return nil
  }

  private static func look(_ cluster: DebianCluster) -> HookAnswer {
    do throws(HookEnd) {
      let report = try cluster.checkHook.check()
      let findings = DatabaseFindings(database: cluster.session.details, notices: cluster.session.takeNotices())
      return HookAnswer(status: report.isFit ? 0 : 1, output: json(CheckOutput(report: report, findings: findings)))
    } catch {
      return HookAnswer(
        status: error.status, output: json(CopyReport(role: .stopped, isFit: false, reason: error.reason)))
    }
  }

  /// One object with the keys of both.
  private struct CheckOutput: Encodable {
    var report: CopyReport
    var findings: DatabaseFindings

    func encode(to encoder: any Encoder) throws {
      try report.encode(to: encoder)
      try findings.encode(to: encoder)
    }
  }

  private static func json(_ value: some Encodable) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    return String(decoding: (try? encoder.encode(value)) ?? Data(), as: UTF8.self)
  }
}
