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
    /// A rotation or a removal has replaced the password. A session through a member's listener has that member's address, so only the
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
  private var passwordSerial: UInt32 { RolePassword.serial(of: cluster.terms.secret) }
  private var members: Set<IPAddress> { Set(cluster.terms.members.values.compactMap { IPAddress($0) }) }
  private var memberSlots: [String] { cluster.terms.members.keys.map(cluster.names.slot) }

  /// The data has had another password, or sessions of that password may be left.
  private var isUnsettled: Bool {
    let state: StoredState = cluster.state
    return state.passwordKey ?? passwordKey != passwordKey || state.passwordSerial ?? passwordSerial != passwordSerial
  }

  /// A replica admits the old password until it has replayed the new one, which a delay puts off. A leader sets the password itself.
  var mustRejectRole: Bool { isUnsettled && !cluster.terms.isLeading && !cluster.runsAsPrimary }

  private var presentHolders: Set<String> { Set((Array(members) + cluster.terms.witnesses).map { "\($0)" }) }
  private var passwordName: String { "\(passwordKey).\(passwordSerial)" }
  private var holders: Set<String> { presentHolders.union(cluster.state.holders(ofPassword: passwordName)) }

  /// Every member remembers them, so the next leader finishes a removal after a failover.
  func noteHolders() {
    let (all, name): ([String], String) = (holders.sorted(), passwordName)
    try? cluster.stateFile.update { ($0.passwordHolders, $0.holdersPassword) = (all, name) }
  }

  /// Whether the data has the password of the record. A replica gets it by replay.
  func hasPassword(_ connection: Connection) throws(HookEnd) -> Bool {
    let (session, password) = (cluster.session, cluster.terms.secret)
    let verifier: String =
      try connection.values("select rolpassword from pg_authid where rolname = '\(DebianCluster.role)'").first ?? ""
    if let last = session.access.compared, last.password == password, last.verifier == verifier { return last.isSame }
    let isSame: Bool = PasswordVerifier.matches(verifier, password: password)
    // A restore may have brought an old password back.
    if !isSame, !verifier.isEmpty, cluster.runsAsFollower { try? cluster.stateFile.update { $0.passwordKey = "" } }
    if isSame, let last = session.access.compared, !last.isSame || last.password != password {
      session.access.hasNewPassword = true
    }
    session.access.compared = (password, verifier, isSame)
    session.provenSecret = isSame ? password : nil
    return isSame
  }

  /// Comes after the update of pg_hba.conf, and before the slots of former members are dropped.
  func endStrangers(_ connection: Connection) throws(HookEnd) {
    let session: Session = cluster.session
    let isCurrent: Bool = try hasPassword(connection)
    if isCurrent, isUnsettled { (session.access.hasNewPassword, session.access.hasRotated) = (true, true) }
    try updateRules()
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
    guard isCurrent else { return }
    let (key, serial): (String, UInt32) = (passwordKey, passwordSerial)
    try? cluster.stateFile.update { ($0.passwordKey, $0.passwordSerial) = (key, serial) }
    try updateRules()
  }

  private func updateRules() throws(HookEnd) {
    guard cluster.accessRules.isClosed != mustRejectRole, try cluster.settingsFiles.writeAccess() else { return }
    cluster.settingsFiles.reload()
  }

  /// A full copy may take hours, and holds its member's slot in only one of its two sessions.
  private var addressesOfCopies: String {
    """
    select client_addr from pg_stat_activity join pg_replication_slots on active_pid = pid
    where application_name = 'afloat-copy' and slot_name = any('{\(memberSlots.joined(separator: ","))}')
      and client_addr is not null and not pg_is_in_recovery()
    """
  }

  /// A member may connect from another address than its own, so its slot identifies it too.
  private func strangers(_ connection: Connection) throws(HookEnd) -> [Stranger] {
    let rows: [[String?]] = try connection.ask(
      """
      select pid, host(client_addr), slot_name, sync_priority > 0 from pg_stat_activity
        left join pg_stat_get_wal_senders() using (pid) left join pg_replication_slots on active_pid = pid
      where usename = '\(DebianCluster.role)' and client_addr is not null
        and not (application_name = 'afloat-copy' and client_addr in (\(addressesOfCopies)))
      """)
    let hasRotated: Bool = cluster.session.access.hasRotated || mustRejectRole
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
    if others.isEmpty || hasRotated || cluster.session.access.hasNewPassword { return others }
    let rules: AccessRules = cluster.accessRules
    return others.filter { $0.hasSlot || rules.rejects($0.address) }
  }

  func describeHolders(_ access: inout DatabaseDetails.Access) {
    access.holderCount = holders.count
    access.exposedSerial = holders == presentHolders ? nil : passwordSerial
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
    details.access.rejectsRole = rules.isClosed ? true : nil
    let hasFormerSlot: Bool = details.slots.contains {
      !$0.isLogical && $0.name.hasPrefix(ReplicaNames.prefix) && !memberSlots.contains($0.name)
    }
    // PostgreSQL does not load a file with an error.
    if Set(rules.members) == members, !hasFormerSlot, rules.isClosed || !isUnsettled, try strangers(connection).isEmpty,
      try !connection.holds("exists(select from pg_hba_file_rules where type is null and error is not null)")
    {
      details.access.admittedMembers = cluster.terms.members.count
    }
  }
}
