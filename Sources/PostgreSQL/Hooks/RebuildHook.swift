// `rebuild`: a copy that cannot follow is rewound, or else made anew from the leader's data.

internal import Glibc
internal import Kernel
internal import Primitives

extension DebianCluster {
  /// The role that replicates needs these for `pg_rewind`, and to see how far back the log goes.
  static let functionsOfRebuild = """
    pg_ls_waldir(), pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), pg_read_binary_file(text),
    pg_read_binary_file(text, bigint, bigint, boolean)
    """

  private var newFolder: String { "\(data)/afloat.new" }
  /// The new folder is whole, and the old data goes.
  private var swapMark: String { "\(data)/afloat.swap" }
  /// The old data is gone, and the new one is on its way to its place.
  private var movingMark: String { "\(data)/afloat.moving" }

  /// The copy arrives beside the data that is there; only when it is whole, that one goes. May be ended and begun again at any time.
  func rebuild(_ leader: String) throws(HookEnd) {
    let (name, address) = try terms.address(of: leader)
    guard name != terms.node else { throw .nowhere("a node is not copied from itself") }
    try prepare()
    if !Files.exists(swapMark), !Files.exists(movingMark) {
      try mayReplace(address, name)
      try remove([newFolder])
      if rewind(to: address) { return }
      // This copy must acknowledge nothing more: its replacement would lack those writes.
      if postmaster != nil { try demote() }
      // An operator may have removed the folder itself. Without the one above it, a disk is missing.
      if mkdir(data, 0o700) == 0 { chown(data, account.id, account.group) }
      guard Files.exists(data) else { throw .notHere("\(data) cannot be made: is its disk mounted?") }
      try runTool(
        "pg_basebackup",
        [
          "--pgdata=\(newFolder)", "--wal-method=stream", "--checkpoint=fast", "--no-password",
          "--dbname=\(access(to: address, as: "afloat-copy"))",
        ] + slotOption(at: address))
      // No server runs on the old data once the mark is there.
      try stop(inOrder: false)
      try write(swapMark, "\(name)\n", mode: 0o600, isTheirs: true)
    }
    try stop(inOrder: false)
    try finishSwap()
    _ = try setSource(address)
    // A large copy replays for long before it answers.
    do { try startFollowing() } catch { if !runsAsFollower { throw error } }
  }

  /// This node's slot keeps the log from the end of the copy until the server here streams.
  private func slotOption(at address: String) throws(HookEnd) -> [String] {
    let slot = Self.slot(of: terms.node.text)
    let isFree = "exists(select from pg_replication_slots where slot_name = '\(slot)' and not active)"
    return try connect(to: address).holds(isFree) ? ["--slot=\(slot)"] : []
  }

  /// Data that somebody uses is replaced by a later state of itself only.
  private func mayReplace(_ address: String, _ name: NodeName) throws(HookEnd) {
    let other = try connect(to: address)
    let state = try ServerState(other)
    guard try other.ask("select from pg_tablespace where spcname not in ('pg_default', 'pg_global')").isEmpty else {
      throw .notHere("\(name) has tablespaces: copy it by hand with pg_basebackup")
    }
    guard holdsUserData else { return }
    guard try identity() == state.identity else {
      throw .notHere("the data here is of another origin than that of \(name), and somebody uses it: it is left alone")
    }
  }

  /// The system identifier, from the control file: its first eight bytes.
  private func identity() throws(HookEnd) -> String {
    guard let bytes = try? Files.read("\(data)/global/pg_control"), bytes.count >= 8 else {
      throw .notHere("\(data)/global/pg_control cannot be read, and there is data: it is left alone")
    }
    return String(bytes[..<8].reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) })
  }

  /// Goes on where a replacement of the data was cut short; the server must be stopped. Each step can be repeated: what has moved is not
  /// in the new folder any more.
  func finishSwap() throws(HookEnd) {
    let isMoving = Files.exists(movingMark)
    guard isMoving || Files.exists(swapMark) else { return }
    func names(in folder: String) throws(HookEnd) -> [String] {
      do { return try Files.names(in: folder) } catch { throw .tryAgain("\(error)") }
    }
    if !isMoving {
      guard Files.exists("\(newFolder)/global/pg_control") else {
        throw .notHere(
          "\(newFolder) was to replace the data and is not whole: remove \(swapMark) if the data in \(data) is good")
      }
      try remove(names(in: data).filter { !$0.hasPrefix("afloat.") && $0 != "lost+found" }.map { "\(data)/\($0)" })
      try write(movingMark, "", mode: 0o600, isTheirs: true)
    }
    // A copy has what its leader's own replacement may have left behind.
    for name in try names(in: newFolder) where !name.hasPrefix("afloat.") {
      do { try Files.rename("\(newFolder)/\(name)", to: "\(data)/\(name)") } catch { throw .tryAgain("\(error)") }
    }
    try remove([newFolder, swapMark, tornMark])
    try remove([movingMark])
  }

  func remove(_ paths: [String]) throws(HookEnd) {
    if !paths.isEmpty { try run("/usr/bin/rm", ["-rf", "--"] + paths, within: .seconds(3600)) }
  }
}
