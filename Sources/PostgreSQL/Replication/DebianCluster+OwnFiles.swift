// A rewind and a new copy bring the leader's data directory. The node's own certificates and logs outlast both.

internal import Kernel
internal import Primitives

extension DebianCluster {
  private static let tlsSettings = [
    "ssl_cert_file": "server.crt", "ssl_key_file": "server.key", "ssl_ca_file": "", "ssl_crl_file": "",
    "ssl_dh_params_file": "",
  ]

  /// Older directories of logs are removed. A failed rewind and the copy after it make one each.
  private static let maximumLogCount = 4

  /// The content of the TLS files in the data directory, by their paths below it.
  var ownTLSFiles: [String: [UInt8]] {
    Self.tlsSettings.reduce(into: [:]) { files, setting in
      if let name = pathBelowData(settings[setting.key] ?? setting.value) { files[name] = read("\(data)/\(name)") }
    }
  }

  func restore(_ files: [String: [UInt8]], in directory: String) throws(HookEnd) {
    for (name, bytes) in files {
      try makeDirectory(Files.parent(of: "\(directory)/\(name)"))
      try write("\(directory)/\(name)", bytes, mode: 0o600, isTheirs: true)
    }
  }

  /// The logs tell why a former leader failed. The server must be stopped.
  func setLogsAside() {
    guard ServerSettings.isSame(settings["logging_collector"] ?? "off", "on"),
      let name = pathBelowData(settings["log_directory"] ?? "log"), !name.contains("/"),
      name == "pg_log" || !name.hasPrefix("pg_") && name != "base" && name != "global",
      !Files.entries(of: "\(data)/\(name)").isEmpty
    else { return }
    let parent = "\(store)/logs"
    let kept = "\(parent)/\(Clock.unixNanoseconds / 1_000_000)"
    do throws(HookEnd) {
      try makeDirectory(parent)
      try remove(Files.entries(of: parent).sorted().dropLast(Self.maximumLogCount - 1).map { "\(parent)/\($0)" })
      try runOnFiles("mv", ["--no-target-directory", "--", "\(data)/\(name)", kept])
      session.notify("moved the earlier logs to \(kept)")
    } catch { session.notify("could not keep the earlier logs: \(error.reason)") }
  }

  /// Nil for a path outside the data directory, and for one that leads by a link or a mount point.
  private func pathBelowData(_ value: String) -> String? {
    let path = value.hasPrefix("/") ? value : "\(data)/\(value)"
    guard let resolved = try? Files.resolved(path), resolved.hasPrefix("\(data)/") else { return nil }
    let name = String(resolved.dropFirst(data.count + 1))
    return attachments.contains { name == $0 || name.hasPrefix("\($0)/") } ? nil : name
  }
}
