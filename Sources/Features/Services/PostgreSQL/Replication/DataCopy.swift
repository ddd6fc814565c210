// The places of a new copy. The data directory, a separate WAL disk and each tablespace get it in a subdirectory `afloat.new`, on
// their own file system. Every obstacle is found first, and the old data goes only when the copy is whole.

internal import Glibc
internal import Kernel
internal import Primitives

struct DataCopy {
  let cluster: DebianCluster

  private static let staged = "afloat.new"
  private var newData: String { "\(cluster.data)/\(Self.staged)" }
  /// The new folder is whole, and the old data goes.
  private var swapMark: String { "\(cluster.data)/afloat.swap" }
  /// The old data is gone, and the new one is on its way to its place.
  private var movingMark: String { "\(cluster.data)/afloat.moving" }

  var isSwapping: Bool { Files.exists(swapMark) || Files.exists(movingMark) }

  /// Mount points below the data directory, relative to it.
  private var mounts: [String] {
    Files.lines(of: "/proc/self/mountinfo").compactMap { line in
      let point = line.split(separator: " ").dropFirst(4).first ?? ""
      return point.hasPrefix("\(cluster.data)/") ? String(point.dropFirst(cluster.data.count + 1)) : nil
    }
  }

  /// Links and mount points in the data directory. They stay, with their content.
  var attachments: [String] {
    Files.entries(of: cluster.data).filter { Files.isLink("\(cluster.data)/\($0)") } + mounts
  }

  // MARK: Obstacles

  /// The arguments are for `pg_basebackup`.
  func placesOfCopy(from leader: Connection) throws(HookEnd) -> (arguments: [String], staging: [String]) {
    // An operator may have removed the folder itself. Without the one above it, a disk is missing.
    mkdir(cluster.data, 0o700)
    try checkOperatorsFilesCanMove()
    if Files.status(of: cluster.wal.path) == nil, let disk = cluster.state.walDisk, Files.exists(disk) {
      symlink(disk, cluster.wal.path)
    }
    if let name = attachments.first(where: { $0 != "pg_wal" && ($0.contains("/") || Self.isPostgreSQLs($0)) }) {
      throw .notHere(
        "\(cluster.data)/\(name) is a link or a mount point, which a rebuild cannot preserve: use a tablespace instead")
    }
    var arguments: [String] = ["--pgdata=\(newData)"]
    var needs = [(directory: cluster.data, bytes: size(of: "pg_default", leader))]
    if attachments.contains("pg_wal") {
      guard let disk = try? Files.resolved(cluster.wal.path) else {
        throw .notHere("the symlink \(cluster.wal.path) is broken: is its disk mounted?")
      }
      arguments.append("--waldir=\(disk)/\(Self.staged)")
      needs.append((disk, 0))
    }
    for row in try leader.ask("select spcname, pg_tablespace_location(oid) from pg_tablespace where oid >= 16384") {
      guard let name = row[0], let location = row[1], location.hasPrefix("/") else { continue }
      try checkTablespace(name, at: location)
      let escaped = location.replacing("=", with: "\\=")
      arguments.append("--tablespace-mapping=\(escaped)=\(escaped)/\(Self.staged)")
      needs.append((location, size(of: name, leader)))
    }
    let staging: [String] = needs.map { "\($0.directory)/\(Self.staged)" }
    try cluster.remove(staging)
    try Files.makeOwnDirectory(cluster.store)
    try checkRoom(needs + [(cluster.store, 0)], for: "a rebuild", or: ", or delete this replica's old data")
    return (arguments, staging)
  }

  /// 0 where the leader does not tell.
  private func size(of tablespace: String, _ leader: Connection) -> UInt64 {
    (try? leader.row("select pg_tablespace_size(E'\(tablespace.escaping(with: "'"))')")).flatMap { UInt64($0[0]) } ?? 0
  }

  /// The directories of this major version in a tablespace's location, which other versions may share.
  private func versionDirectories(in location: String) -> [String] {
    Files.entries(of: location).filter { $0.hasPrefix("PG_\(cluster.terms.version)_") }.map { "\(location)/\($0)" }
  }

  private func tablespaceLinks(in directory: String) -> [(link: String, target: String)] {
    Files.entries(of: "\(directory)/pg_tblspc").compactMap { name in
      Files.linkTarget(of: "\(directory)/pg_tblspc/\(name)").map { ("\(directory)/pg_tblspc/\(name)", $0) }
    }
  }

  private func checkTablespace(_ name: String, at location: String) throws(HookEnd) {
    guard let resolved = try? Files.resolved(location) else {
      throw .notHere(
        "the tablespace \(name) needs the directory \(location) on this node: run install -d -o postgres -m 700 \(location)"
      )
    }
    guard !(resolved + "/").hasPrefix(cluster.data + "/") else {
      throw .notHere(
        "the tablespace \(name) is inside the data directory, where a rebuild cannot preserve it: move the tablespace elsewhere"
      )
    }
    let isOwn = tablespaceLinks(in: cluster.data).contains { (try? Files.resolved($0.link)) == resolved }
    if let used = versionDirectories(in: location).first(where: { !Files.entries(of: $0).isEmpty }), !isOwn, !isTorn {
      throw .notHere(
        "\(used) holds files that do not belong to the database here: remove them if no other cluster uses them")
    }
  }

  func checkRoom(_ needs: [(directory: String, bytes: UInt64)], for work: String, or remedy: String = "")
    throws(HookEnd)
  {
    for (directory, _) in needs where access(directory, W_OK) != 0 {
      throw .notHere(
        "the user postgres cannot write to \(directory): if its disk is mounted, run install -d -o postgres -m 700 \(directory)"
      )
    }
    func device(_ directory: String) -> dev_t? { Files.status(of: "\(directory)/.")?.st_dev }
    for (directory, _) in needs {
      let needed = needs.filter { device($0.directory) == device(directory) }.reduce(ServerProcess.leastRoom) {
        $0 + $1.bytes
      }
      guard let free = Files.freeBytes(in: directory), free < needed else { continue }
      throw .notHere(
        "\(work) needs \(needed >> 20) MiB in \(directory), but only \(free >> 20) MiB are free: free up space\(remedy)"
      )
    }
  }

  /// Of a replica that streams: a copy that was cut short may be as large as the database. Each check removes a part.
  func removeAbandonedCopy() {
    guard !isSwapping else { return }
    let places = [cluster.data, cluster.wal.path] + tablespaceLinks(in: cluster.data).map(\.target)
    let staging = places.map { "\($0)/\(Self.staged)" }.filter { Files.exists($0) }
    if !staging.isEmpty {
      _ = try? cluster.runOnFiles("timeout", ["1", "rm", "-rf", "--one-file-system", "--"] + staging)
    }
  }

  // MARK: The swap

  func beginSwap(from leader: NodeName) throws(HookEnd) {
    let isSame: Bool = ControlFile(in: cluster.data)?.identity == ControlFile(in: newData)?.identity
    try setAside(tlsFiles + (isSame ? ["postgresql.auto.conf"] : []))
    try setOperatorsFilesAside()
    // An odd directory would keep the old data from being removed.
    _ = try prepareOddFiles()
    setLogsAside()
    try cluster.write(swapMark, "\(leader)\n")
  }

  /// Goes on where a replacement of the data was cut short; the server must be stopped. Each step can be repeated: what has moved is not
  /// in the new folder any more.
  func finishSwap() throws(HookEnd) {
    guard isSwapping else { return }
    if !Files.exists(movingMark) {
      guard Files.exists("\(newData)/global/pg_control") else {
        throw .notHere(
          "\(newData) is an incomplete copy from a rebuild: if the data in \(cluster.data) is intact, "
            + "remove \(swapMark) to keep using that data"
        )
      }
      try removeOldData()
      try cluster.write(movingMark, "")
    }
    for (link, target) in tablespaceLinks(in: newData) {
      guard let location = Self.parent(ofStaged: target) else { continue }
      try moveUp(into: location)
      // The link beside pg_tblspc is never taken for a tablespace.
      let next = "\(newData)/afloat.link"
      _ = (unlink(next), symlink(location, next))
      try Files.move(next, to: link)
    }
    if let disk = Files.linkTarget(of: "\(newData)/pg_wal").flatMap(Self.parent) {
      try moveUp(into: disk)
      try cluster.remove(["\(newData)/pg_wal"])
    }
    try moveUp(into: cluster.data, except: attachments)
    try cluster.stateFile.update { ($0.leadersSlots, $0.hadLoneCommits) = ([], false) }
    try enter(.intact)
    try cluster.remove([swapMark])
    try cluster.remove([movingMark])
  }

  private static func parent(ofStaged path: String) -> String? {
    path.hasSuffix("/\(staged)") ? String(path.dropLast(staged.count + 1)) : nil
  }

  private func content(of directory: String) throws(HookEnd) -> [String] {
    // A copy also has what its leader's own replacement may have left behind.
    try retriable { try Files.names(in: directory) }.filter { !$0.hasPrefix("afloat.") && $0 != "lost+found" }
  }

  private func removeOldData() throws(HookEnd) {
    let locations =
      tablespaceLinks(in: cluster.data).map(\.link)
      + tablespaceLinks(in: newData).compactMap { Self.parent(ofStaged: $0.target) }
    try cluster.remove(locations.flatMap(versionDirectories))
    var kept = attachments.filter { $0 != "pg_wal" }
    if let disk = Files.linkTarget(of: "\(newData)/pg_wal").flatMap(Self.parent) {
      kept.append("pg_wal")
      // The disk may hold other things too, such as the data directory itself.
      let isWAL: (String) -> Bool = {
        Segment($0) != nil || $0.hasSuffix(".history") || ["archive_status", "summaries"].contains($0)
      }
      try cluster.remove(content(of: disk).filter(isWAL).map { "\(disk)/\($0)" })
    }
    try cluster.remove(content(of: cluster.data).filter { !kept.contains($0) }.map { "\(cluster.data)/\($0)" })
    // A removal on another file system must not come undone after the mark.
    for location in locations + [cluster.wal.path] { try? Files.synchronizeDirectory(of: "\(location)/.") }
  }

  private func moveUp(into directory: String, except kept: [String] = []) throws(HookEnd) {
    let staging = "\(directory)/\(Self.staged)"
    guard Files.exists(staging) else { return }
    for name in try content(of: staging) where !kept.contains(name) {
      try Files.move("\(staging)/\(name)", to: "\(directory)/\(name)")
    }
    try? Files.synchronizeDirectory(of: staging)
    try cluster.remove([staging])
  }
}
