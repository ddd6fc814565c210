// A cluster of Debian's PostgreSQL on this machine, and whether Afloat can run it. `init`, `join` and the preflight ask before the
// service closes the cluster's port, and the hooks ask again about the running server.

internal import Kernel
internal import Primitives

package struct InstalledCluster: Sendable {
  package let version: String
  package let name: String
  package let port: UInt16

  package init(version: String, name: String, port: UInt16) {
    (self.version, self.name, self.port) = (version, name, port)
  }

  /// As in `15/main`.
  package var title: String { "\(version)/\(name)" }
  package var configuration: String { "/etc/postgresql/\(title)" }

  /// The user postgres cannot write Afloat's settings to `configuration`. Only root can tell.
  package var refusesSettings: Bool {
    let test: String = #"test -w "$0" && { test -w "$0/conf.d" || ! test -e "$0/conf.d"; }"#
    return Privileges.isRoot && Self.asPostgres("/bin/sh", "-c", test, configuration) == nil
  }

  package static var all: [InstalledCluster] {
    (asPostgres("/usr/bin/pg_lsclusters", "--no-header") ?? "").split(separator: "\n").compactMap { line in
      let words: [String] = line.split(separator: " ").map(String.init)
      guard words.count >= 6, let port = UInt16(words[2]) else { return nil }
      return InstalledCluster(version: words[0], name: words[1], port: port)
    }
  }

  /// Nil also if PostgreSQL does not tell. `logLevel` is the `wal_level` that the service's `settings` enforce.
  package func obstacle(logLevel: String? = nil) -> String? {
    guard let number: Int = setting("server_version_num").flatMap({ Int($0) }) else { return nil }
    return Self.obstacle(version: number, logLevel: logLevel ?? setting("wal_level") ?? "")
  }

  /// Why such a server must not lead. Older ones acknowledge writes alone for a moment after their start.
  package static func obstacle(version: Int, logLevel: String) -> String? {
    let (major, minor) = version.quotientAndRemainder(dividingBy: 10_000)
    if major < 15 || minor < [15: 13, 16: 9, 17: 5][major, default: 0] {
      return "PostgreSQL \(major).\(minor) is too old: install 15.13, 16.9, 17.5 or later"
        + (major < 15 ? ", as from https://apt.postgresql.org, and run pg_upgradecluster -m upgrade" : "")
    }
    return logLevel == "minimal"
      ? "wal_level is minimal, which does not support replication: set `wal_level = replica`" : nil
  }

  /// The value that the next start would use.
  func setting(_ name: String) -> String? {
    Self.asPostgres("/usr/lib/postgresql/\(version)/bin/postgres", "-D", configuration, "-C", name)?
      .split(separator: "\n").last.map(String.init)
  }

  /// Root does not follow the links that this user may have made. Nil if the program fails.
  package static func asPostgres(_ command: String...) -> String? {
    let words: [String] =
      (Privileges.isRoot ? ["/usr/sbin/runuser", "-u", "postgres", "--"] : []) + ["/usr/bin/env", "-C", "/"] + command
    let result: Program.Result? = try? Program.run(
      words[0], arguments: Array(words.dropFirst()), limit: 1 << 24, timeout: .seconds(20))
    return result?.ending == .exited(0) ? String(decoding: result?.output ?? [], as: UTF8.self) : nil
  }
}
