// The password file of the WAL receiver, which only the member's own running server can reach.
//
// A copy of the database has the same `primary_conninfo`, so that names a link in the data directory. Backup programs omit the
// link, and PostgreSQL deletes it at each start of a standby. The link leads to a file below /run, which no reboot outlasts.
// Each permit has a file with a new name, so a link that a copy has kept leads nowhere.

internal import Glibc
internal import Kernel
internal import Primitives

struct PermitFile: Sendable {
  /// From the data directory, in which all of PostgreSQL's processes run.
  static let relativePath: String = "pg_snapshots/afloat.pass"
  /// The files that admit a receiver begin so. That includes `stream.pass`, which copies from earlier releases name.
  private static let openPrefix: String = "stream"
  private static let closedName: String = "slots.pass"

  private let directory: String
  private let link: String
  private let passwords: String

  init(_ cluster: DebianCluster) {
    (directory, link, passwords) = (cluster.runDirectory, "\(cluster.data)/\(Self.relativePath)", cluster.passwordFile)
  }

  static func newName() -> String { "\(openPrefix)-\(String(UInt32.random(in: 0 ... .max), radix: 16))" }

  /// Admits a receiver to the server at this address.
  func open(as name: String, to address: String) throws(SystemError) {
    let scopes: [String] = [Self.slotScope, Self.receiverScope(at: address)]
    try write(name, scopes: scopes)
    // Some restores leave this directory out. Only a hook may make it, because it would obstruct a swap of the data.
    mkdir(Files.parent(of: link), 0o700)
    do { try point(to: name) } catch {
      // A full data disk has no room for another link, but the replica can still stream to a separate disk for WAL.
      guard [ENOSPC, EDQUOT].contains(error.code), let target = Files.linkTarget(of: link),
        Files.parent(of: target) == directory
      else { throw error }
      try write(String(target.dropFirst(directory.count + 1)), scopes: scopes)
    }
  }

  /// Slot synchronisation shares the link, and is always admitted. A full /run has no room for its file.
  func close() {
    for name in Files.entries(of: directory) where name.hasPrefix(Self.openPrefix) { unlink("\(directory)/\(name)") }
    if (try? write(Self.closedName, scopes: [Self.slotScope])) == nil { unlink("\(directory)/\(Self.closedName)") }
    try? point(to: Self.closedName)
  }

  /// Makes the link, or makes it again after a start of the server. The hooks of another process may have removed the file.
  func point(to name: String) throws(SystemError) {
    let (target, next): (String, String) = ("\(directory)/\(name)", "\(link).new")
    guard Files.linkTarget(of: link) != target, Files.exists(target) else { return }
    unlink(next)
    guard symlink(target, next) == 0 else { throw SystemError("make the link \(next)", code: errno) }
    try Files.rename(next, to: link)
  }

  private func write(_ name: String, scopes: [String]) throws(SystemError) {
    let logins = Files.lines(of: passwords).filter { $0.hasPrefix(Self.anyScope) }.map {
      $0.dropFirst(Self.anyScope.count)
    }
    let bytes = Array(scopes.flatMap { scope in logins.map { "\(scope)\($0)\n" } }.joined().utf8)
    guard (try? Files.read("\(directory)/\(name)")) != bytes else { return }
    try Files.replace("\(directory)/\(name)", with: bytes, mode: 0o600)
  }

  // MARK: libpq's lines

  private static let anyScope: String = "*:*:*:"
  private static let slotScope: String = "*:*:postgres:"

  /// libpq looks up a receiver's password under the database "replication".
  private static func receiverScope(at address: String) -> String {
    "\(address.replacing(":", with: "\\:")):*:replication:"
  }

  /// The line that admits Afloat's role everywhere.
  static func login(secret: String) -> String { "\(anyScope)\(DebianCluster.role):\(secret)\n" }

  /// Writes `afloat.pass`, which copies from the first releases name. The first matching line counts, so no receiver gets in.
  /// - Parameter secret: nil keeps the present password.
  static func writeLasting(for cluster: DebianCluster, secret: String?) throws(HookEnd) {
    let addresses: [String] = Set(Array(cluster.terms.members.values) + cluster.state.knownAddresses).sorted()
    let logins: String =
      secret.map(login)
      ?? Files.lines(of: cluster.passwordFile).filter { $0.hasPrefix(anyScope) }.map { $0 + "\n" }.joined()
    guard !logins.isEmpty else { return }
    try cluster.write(
      cluster.passwordFile,
      addresses.map { "\(receiverScope(at: $0))\(DebianCluster.role):refused\n" }.joined() + logins)
  }
}
