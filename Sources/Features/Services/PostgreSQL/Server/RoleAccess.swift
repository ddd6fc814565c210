// Keeps the role that replicates to the members. pg_hba.conf and a new password only stop new logins, so open sessions end here.

internal import Control
internal import Kernel
internal import Primitives
internal import Services

struct RoleAccess {
  /// The part of the session that this type keeps.
  struct Memory {
    /// The last comparison of the password with the server's verifier, which takes milliseconds.
    var compared: (password: String, verifier: String, isSame: Bool)?
    /// Sessions of other machines may have logged in with a former password.
    var hasNewPassword: Bool = false
    /// A key rotation has replaced the password. A session through a member's listener has that member's address, so only the
    /// members' streams may stay.
    var hasRotated: Bool = false
    /// Until then a former member may stream as a synchronous replica.
    var sparesUntil: Instant?
    /// The lines of `postgresql.hba_last` that the operator's part of pg_hba.conf has had too.
    var repeatedRules: Set<String> = []
  }

  private struct Stranger {
    var pid: String
    var address: IPAddress
    var hasSlot: Bool
    var isSynchronous: Bool
  }

  /// The leader stops waiting for a removed replica within this time, unless it is the last one of a strict service.
  private static let gracePeriod: TimeSpan = .seconds(3)

  let cluster: DebianCluster

  private var passwordKey: String { String(describing: RolePassword.keyID(of: cluster.terms.secret) ?? 0) }
  private var members: Set<IPAddress> { Set(cluster.terms.members.values.compactMap { IPAddress($0) }) }
  private var memberSlots: [String] { cluster.terms.members.keys.map(cluster.names.slot) }

  /// Whether the data has the password of the record. A replica gets it by replay.
  func hasPassword(_ connection: Connection) throws(HookEnd) -> Bool {
    let (session, password) = (cluster.session, cluster.terms.secret)
    let verifier: String =
      try connection.values("select rolpassword from pg_authid where rolname = '\(DebianCluster.role)'").first ?? ""
    if let last = session.access.compared, last.password == password, last.verifier == verifier { return last.isSame }
    let isSame: Bool = PasswordVerifier.matches(verifier, password: password)
    if isSame, let last = session.access.compared, !last.isSame || last.password != password {
      session.access.hasNewPassword = true
    }
    if isSame, let settled = cluster.state.passwordKey, settled != passwordKey {
      (session.access.hasNewPassword, session.access.hasRotated) = (true, true)
    }
    session.access.compared = (password, verifier, isSame)
    session.provenSecret = isSame ? password : nil
    return isSame
  }

  /// Comes after the update of pg_hba.conf, and before the slots of former members are dropped.
  func endStrangers(_ connection: Connection) throws(HookEnd) {
    let session: Session = cluster.session
    var hasSpared: Bool = false
    for stranger in try strangers(connection) {
      if stranger.isSynchronous {
        let until: Instant = session.access.sparesUntil ?? Clock.monotonic + Self.gracePeriod
        session.access.sparesUntil = until
        if Clock.monotonic < until {
          hasSpared = true
          continue
        }
      }
      try connection.ask("select pg_terminate_backend(\(stranger.pid), \(stranger.hasSlot ? 200 : 0))")
      let cause: String = members.contains(stranger.address) ? "may have used the old password" : "is not a member"
      session.notify("ended a session of the role \(DebianCluster.role) from \(stranger.address), which \(cause)")
    }
    guard !hasSpared else { return }
    (session.access.hasNewPassword, session.access.hasRotated) = (false, false)
    if session.provenSecret == cluster.terms.secret { try? cluster.stateFile.update { $0.passwordKey = passwordKey } }
  }

  /// A member may connect from another address than its own, so its slot identifies it too.
  private func strangers(_ connection: Connection) throws(HookEnd) -> [Stranger] {
    let rows: [[String?]] = try connection.ask(
      """
      select pid, host(client_addr), slot_name, sync_priority > 0 from pg_stat_activity
        left join pg_stat_get_wal_senders() using (pid) left join pg_replication_slots on active_pid = pid
      where usename = '\(DebianCluster.role)' and client_addr is not null
      """)
    let hasRotated: Bool = cluster.session.access.hasRotated
    let trusted: Set<IPAddress> = hasRotated ? [] : members
    // Members stream from the leader, so anybody may have taken their idle slots on a replica.
    var memberSlots: [String] = memberSlots
    if hasRotated, try connection.holds("pg_is_in_recovery()") { memberSlots = [] }
    let others: [Stranger] = rows.compactMap { row in
      guard let pid = row[0], let address = row[1].flatMap({ IPAddress($0) }), !trusted.contains(address),
        !memberSlots.contains(row[2] ?? "")
      else { return nil }
      let hasSlot: Bool = row[2]?.hasPrefix(ReplicaNames.prefix) ?? false
      return Stranger(pid: pid, address: address, hasSlot: hasSlot, isSynchronous: row[3] == "t")
    }
    if others.isEmpty || cluster.session.access.hasNewPassword { return others }
    let rules: AccessRules = cluster.accessRules
    return others.filter { $0.hasSlot || rules.rejects($0.address) }
  }

  /// Comes after the settings and the slots are described.
  func describe(_ connection: Connection, _ details: inout DatabaseDetails) throws(HookEnd) {
    let rules: AccessRules = cluster.accessRules
    for (line, hidden) in rules.hiddenRules {
      details.notes.append(
        "the line '\(line)' of `postgresql.hba` overrides \(hidden.map { "'\($0)'" }.shortList) in pg_hba.conf "
          + "(move the line to `postgresql.hba_last`)")
    }
    let last: [String] = cluster.terms.lastAccessRules ?? []
    let repeated: Set<String> = cluster.session.access.repeatedRules.intersection(last)
    cluster.session.access.repeatedRules = repeated.union(rules.ownRules(among: last))
    for line in repeated.subtracting(rules.ownRules(among: last)).sorted() {
      details.notes.append(
        "the rule '\(line)' was removed from pg_hba.conf, but `postgresql.hba_last` keeps it in effect (to revoke it, delete it there too)"
      )
    }
    details.access.hasPassword = try hasPassword(connection)
    let hasFormerSlot: Bool = details.slots.contains {
      !$0.isLogical && $0.name.hasPrefix(ReplicaNames.prefix) && !memberSlots.contains($0.name)
    }
    // PostgreSQL does not load a file with an error.
    if Set(rules.members) == members, !hasFormerSlot, try strangers(connection).isEmpty,
      try !connection.holds("exists(select from pg_hba_file_rules where type is null and error is not null)")
    {
      details.access.admittedMembers = cluster.terms.members.count
    }
  }
}
