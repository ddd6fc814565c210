// A rewind and a new copy bring the leader's data directory. The node's own certificates and logs outlast both.

internal import Glibc
internal import Kernel
internal import Primitives

extension DataCopy {
  private static let tlsSettings = [
    "ssl_cert_file": "server.crt", "ssl_key_file": "server.key", "ssl_ca_file": "", "ssl_crl_file": "",
    "ssl_dh_params_file": "",
  ]

  /// Older directories of logs are removed. A failed rewind and the copy after it make one each.
  private static let maximumLogCount = 4

  /// The content of the TLS files in the data directory, by their paths below it. All or none, since a certificate needs its key.
  var ownTLSFiles: [String: [UInt8]] {
    var files: [String: [UInt8]] = [:]
    for name in Self.tlsSettings.compactMap({ pathBelowData(cluster.settings[$0.key] ?? $0.value) }) {
      // A key may be readable only by a group of PostgreSQL's user.
      guard
        let bytes = cluster.read("\(cluster.data)/\(name)")
          ?? (try? cluster.runOnFiles("cat", ["--", "\(cluster.data)/\(name)"])).map({ Array($0.utf8) })
      else {
        cluster.session.notify("cannot read \(cluster.data)/\(name), so the leader's TLS files replace the local ones")
        return [:]
      }
      files[name] = bytes
    }
    return files
  }

  func restore(_ files: [String: [UInt8]], in directory: String) throws(HookEnd) {
    for (name, bytes) in files {
      try cluster.makeDirectory(Files.parent(of: "\(directory)/\(name)"))
      try cluster.write("\(directory)/\(name)", bytes, mode: 0o600, isTheirs: true)
    }
  }

  /// The logs tell why a former leader failed. The server must be stopped.
  func setLogsAside() {
    guard ServerSettings.isSame(cluster.settings["logging_collector"] ?? "off", "on"),
      let name = pathBelowData(cluster.settings["log_directory"] ?? "log"), !name.contains("/"),
      name == "pg_log" || !name.hasPrefix("pg_") && name != "base" && name != "global",
      !Files.entries(of: "\(cluster.data)/\(name)").isEmpty
    else { return }
    let parent = "\(cluster.store)/logs"
    let kept = "\(parent)/\(Clock.unixNanoseconds / 1_000_000)"
    do throws(HookEnd) {
      try cluster.makeDirectory(parent)
      try cluster.remove(
        Files.entries(of: parent).sorted().dropLast(Self.maximumLogCount - 1).map { "\(parent)/\($0)" })
      try checkRoom(forLogs: "\(cluster.data)/\(name)", in: parent)
      try cluster.runOnFiles("mv", ["--no-target-directory", "--", "\(cluster.data)/\(name)", kept])
      cluster.session.notify("moved PostgreSQL's old log files to \(kept)")
    } catch {
      try? cluster.remove([kept])
      cluster.session.notify("could not save PostgreSQL's old log files before replacing the data: \(error.reason)")
    }
  }

  /// On another disk they may take a quarter of the free room.
  private func checkRoom(forLogs logs: String, in directory: String) throws(HookEnd) {
    guard Files.status(of: logs)?.st_dev != Files.status(of: directory)?.st_dev else { return }
    let size = Files.entries(of: logs).reduce(UInt64(0)) {
      $0 + UInt64(clamping: Files.status(of: "\(logs)/\($1)")?.st_size ?? 0)
    }
    guard size <= (Files.freeBytes(in: directory) ?? 0) / 4 else {
      throw .notHere("\(directory) has too little free space")
    }
  }

  /// Nil for a path outside the data directory, and for one that leads by a link or a mount point.
  private func pathBelowData(_ value: String) -> String? {
    let path = value.hasPrefix("/") ? value : "\(cluster.data)/\(value)"
    guard let resolved = try? Files.resolved(path), resolved.hasPrefix("\(cluster.data)/") else { return nil }
    let name = String(resolved.dropFirst(cluster.data.count + 1))
    return attachments.contains { name == $0 || name.hasPrefix("\($0)/") } ? nil : name
  }
}
