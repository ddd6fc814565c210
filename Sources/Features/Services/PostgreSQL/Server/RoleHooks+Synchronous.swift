// The list of synchronous replicas, and everything that would let a leader acknowledge writes without them.

internal import Kernel
internal import Primitives

extension RoleHooks {
  static let listName = "synchronous_standby_names"
  /// A standby has this list, so no write after its promotion is acknowledged before `sync`.
  static let nobody: String = "ANY 1 (\"afloat has not chosen a replica\")"
  private static let waitsMark = "# Commits wait for copies.\n"
  private var syncFile: String { "\(cluster.configuration)/conf.d/afloat-sync.conf" }

  /// Whether the server's checkpointer is sure to know that commits wait. Sessions wait for no copy until it does.
  var commitsWait: Bool { (try? Files.read(syncFile))?.starts(with: Self.waitsMark.utf8) ?? false }
  var synchronousList: String? { list(in: syncFile) }

  private func list(in path: String) -> String? {
    var settings: ServerSettings = ServerSettings()
    settings.read(path)
    return settings[Self.listName]
  }

  /// - Parameter isKnown: the checkpointer has a list of replicas already, or reads this one at its start.
  func setAcknowledging(_ names: String, isKnown: Bool) throws(HookEnd) {
    var text =
      (isKnown && !names.isEmpty ? Self.waitsMark : "") + ServerSettings.line("synchronous_standby_names", names)
    if cluster.terms.version >= 17, cluster.settings["wal_level"] == "logical" {
      // A consumer of a slot with `failover` gets a change only after these replicas have it.
      let slots: [String] = cluster.names.replicas(in: names).map(cluster.names.slot)
      text += ServerSettings.line("synchronized_standby_slots", slots.joined(separator: ","))
    }
    try cluster.write(syncFile, text, mode: 0o644)
    cluster.session.acknowledging = names
    try cluster.settingsFiles.enforce(only: [Self.listName, "synchronized_standby_slots"])
    try? cluster.stateFile.update { $0.ownsSynchronousList = true }
  }

  /// The list stands in two files, so it outlasts a purge of conf.d as well as `ALTER SYSTEM RESET`. True if one had to be restored.
  func restoreAcknowledging() throws(HookEnd) -> Bool {
    guard cluster.hasData, !cluster.dataCopy.isSwapping, cluster.isManaged else { return false }
    let pinned: String? = list(in: cluster.settingsFiles.automaticFile)
    // A restore of the configuration directory brings back an earlier list. Afloat itself would have changed both files.
    if let names = synchronousList, names == pinned || pinned == nil || pinned != cluster.session.acknowledging {
      return try cluster.settingsFiles.enforce(only: [Self.listName])
    }
    guard let names = cluster.session.acknowledging ?? pinned, cluster.state.ownsSynchronousList else { return false }
    try retriable { try Files.makeDirectories(Files.parent(of: syncFile), mode: 0o755) }
    try setAcknowledging(names, isKnown: true)
    return true
  }

  /// Comes before each hook, since a hook restores the list that somebody has removed or overridden.
  func noteLiftedList() {
    guard cluster.settings[Self.listName] ?? "" == "", cluster.state.ownsSynchronousList, synchronousList != "",
      ControlFile(in: cluster.data)?.isOfPrimary == true
    else { return }
    try? cluster.stateFile.update { $0.hadLoneCommits = true }
  }

  /// A replica has another name while it is barred. A stored list may also have the members' own names.
  func updateNames() throws(HookEnd) {
    guard let present: String = synchronousList else { return }
    let count: Int = present.split(separator: " ").dropFirst().first.flatMap { Int($0) } ?? 0
    let replicas: [NodeName] = cluster.names.replicas(in: present)
    // A list with a former member stays until the next `sync`.
    guard !replicas.isEmpty, cluster.names.knowsAll(in: present) else { return }
    let wanted: String = cluster.names.list(count, of: replicas, barred: cluster.session.streams.foreign.barred)
    guard wanted != present else { return }
    try setAcknowledging(wanted, isKnown: commitsWait)
    try cluster.settingsFiles.apply(Self.listName, wanted, cluster.connect())
  }

  /// A setting that lets a leader acknowledge writes alone, in words. A changed list of replicas is restored, also during a pause.
  func settingAgainstCopies(_ connection: Connection) throws(HookEnd) -> String? {
    if (try? restoreAcknowledging()) == true { cluster.settingsFiles.reload() }
    guard commitsWait else { return nil }
    let rows = try connection.ask(
      """
      select sourcefile, setting from pg_file_settings
      where applied and name = 'synchronous_commit' and lower(setting) in ('off', 'local', 'false', 'no', '0')
      """)
    if let row = rows.first?.map({ $0 ?? "" }) { return "\(row[0]) sets synchronous_commit = '\(row[1])'" }
    let running = try connection.row("select current_setting('\(Self.listName)')")[0]
    return running == synchronousList
      ? nil : "\(Self.listName) is '\(running)', which overrides Afloat's list of synchronous replicas"
  }
}
