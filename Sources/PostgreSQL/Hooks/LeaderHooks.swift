// `promote`, `demote` and `sync`: what a leader is told, and how one ends.

internal import Kernel
internal import Primitives
internal import Services

extension DebianCluster {
  /// Leads as the leader of `term`. Done again, it changes nothing.
  func promote() throws(HookEnd) {
    guard let term = terms.term else { throw .nowhere("AFLOAT_TERM is not set") }
    let isNew = try prepare()
    if postmaster == nil { throw .tryAgain("PostgreSQL is not running: demote starts it") }
    var connection = try connect()
    if try ServerState(connection).isLeader {
      if isNew { reload() }
      // Only before its first term may a leader lack settings that take a restart.
      if try ServerState(connection).marks.stretches.isEmpty, try needsRestart(connection) {
        try run("/usr/bin/systemctl", ["restart", unit], within: .seconds(20))
        connection = try connect()
      }
    } else {
      // To wait in the server would take a tenth of a second at least.
      try connection.ask("select pg_promote(false)")
      guard try connection.wait(until: "not pg_is_in_recovery()", within: .seconds(30)) else {
        throw .tryAgain("the promotion takes long")
      }
    }
    try mark(connection, term)
  }

  private func needsRestart(_ connection: Connection) throws(HookEnd) -> Bool {
    // The server reads its files a moment after it was told.
    _ = try connection.wait(until: "current_setting('restart_after_crash') = 'off'", within: .milliseconds(500))
    return try !connection.ask("select from pg_settings where pending_restart").isEmpty
  }

  /// Writes down which term writes from here on, and the role that replicates. Followers are not waited for.
  private func mark(_ connection: Connection, _ term: Term) throws(HookEnd) {
    let state = try ServerState(connection)
    var marks = state.marks
    guard marks.add(term, switches: switches, end: state.end) else { return }
    let role = Self.role
    var statements: [String] = []
    // To hash a password takes longer than all the rest.
    if state.marks.stretches.isEmpty || session.provenSecret != terms.secret {
      let exists = try connection.holds("exists(select from pg_roles where rolname = '\(role)')")
      let password = try connection.encrypted(terms.secret, of: role)
      statements = [
        "\(exists ? "alter" : "create") role \(role) login replication password '\(password)'",
        "grant connect on database postgres to \(role)", "grant pg_checkpoint to \(role)",
        "grant execute on function \(Self.functionsOfRebuild) to \(role)",
      ]
    }
    // Statements that are sent together are one transaction.
    try connection.ask((statements + ["comment on role \(role) is '\(marks.comment)'"]).joined(separator: "; "))
  }

  /// A leader keeps what its followers lack. A follower has the slots too, for the day when it leads.
  func makeSlots(_ connection: Connection, reserve: Bool) throws(HookEnd) {
    if session.isInHurry { return }
    let there = try connection.ask(
      "select slot_name, active, restart_lsn is null from pg_replication_slots where slot_type = 'physical'")
    let wanted = terms.members.keys.filter { $0 != terms.node }.map { Self.slot(of: $0.text) }
    for slot in there.compactMap({ $0[0] }) where slot.hasPrefix(Self.slot(of: "")) && !wanted.contains(slot) {
      _ = try? connection.ask("select pg_drop_replication_slot('\(slot)')")
    }
    for slot in wanted {
      if let row = there.first(where: { $0[0] == slot }) {
        // Inactive slots of a follower would keep everything; those of a new leader keep nothing yet.
        guard row[1] == "f", (row[2] == "t") == reserve else { continue }
        _ = try? connection.ask("select pg_drop_replication_slot('\(slot)')")
      }
      _ = try? connection.ask("select pg_create_physical_replication_slot('\(slot)', \(reserve))")
    }
  }

  /// Runs as a follower that follows nobody.
  func demote() throws(HookEnd) {
    try prepare()
    if isTorn { return try stop(inOrder: false) }
    if postmaster != nil, let connection = try? connect(), let state = try? ServerState(connection), !state.isLeader {
      _ = try setSource(nil)
      try leave(connection)
      return
    }
    if runsAsFollower {
      // Stopped now, it would begin its replay anew, and might never get to its end.
      if try setSource(nil) { reload() }
      return
    }
    try stop(inOrder: terms.isPlanned)
    _ = try setSource(nil)
    try startFollowing()
  }

  /// Has `count` of the copies acknowledge each write; returns when the server goes by it.
  func acknowledge(_ words: [String]) throws(HookEnd) {
    guard let count = words.first.flatMap({ Int($0) }), count >= 0, count < words.count else {
      throw .nowhere("sync takes a number and at least as many copies: sync 1 n2 n3")
    }
    for word in words.dropFirst() where NodeName(word) == nil { throw .nowhere("\(word) is not a node's name") }
    let copies = count == 0 ? [] : words.dropFirst()
    let names = count == 0 ? "" : "ANY \(count) (\(copies.map { "\"\($0)\"" }.joined(separator: ", ")))"
    let connection = try connect()
    try setAcknowledging(names, isKnown: commitsWait)
    try apply("synchronous_standby_names", names, connection)
    // The processes that send to the copies follow a moment later.
    let listed = "application_name = any('{\(copies.map { "\"\($0)\"" }.joined(separator: ","))}')"
    let differing = "select from pg_stat_replication where state <> 'startup' and (sync_priority > 0) <> (\(listed))"
    guard try connection.wait(until: "not exists(\(differing))", within: .seconds(2)) else {
      throw .tryAgain("the connections of the copies do not go by synchronous_standby_names yet")
    }
    guard count > 0, !commitsWait else { return }
    // The postmaster takes a connection after it has told every process, and the checkpointer reads the files between checkpoints.
    try connectAnew().ask("checkpoint")
    try setAcknowledging(names, isKnown: true)
  }
}
