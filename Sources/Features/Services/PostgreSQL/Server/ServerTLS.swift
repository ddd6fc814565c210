// The members log in only over TLS. Where the operator has left TLS off, Afloat turns it on with a self-signed key of this node.
// The settings are in afloat.conf, so a downgrade removes them together with the rules that keep `hostssl … trust` dormant.

internal import DebianPostgreSQL
internal import Glibc
internal import Kernel
internal import Primitives

struct ServerTLS {
  /// PostgreSQL ignores these files while TLS is off, so they may be missing or broken.
  private static let optionalFiles: [String] = ["ssl_ca_file", "ssl_crl_file", "ssl_crl_dir", "ssl_dh_params_file"]

  let cluster: DebianCluster

  /// It has the key and the certificate.
  private var keyFile: String { cluster.configuration + InstalledCluster.keyName }

  static func isOwn(_ entry: ServerSettings.Entry) -> Bool {
    entry.name.hasPrefix("ssl") && entry.file.hasSuffix("/afloat.conf")
  }

  /// The places of Afloat's lines among those of postgresql.auto.conf. Their values tell, because copies and major upgrades carry
  /// that file to servers with another state.
  static func repeatedLines(among lines: [(name: String, value: String)?]) -> Set<Int> {
    let keys: [Int] = lines.indices.filter { place in
      lines[place].map { $0.name.hasPrefix("ssl_") && $0.value.hasSuffix(InstalledCluster.keyName) } ?? false
    }
    guard !keys.isEmpty else { return [] }
    let others: [(String, String)] = [("ssl", "on")] + optionalFiles.map { ($0, "") }
    return Set(keys + others.compactMap { other in lines.lastIndex { $0.map { $0 == other } ?? false } })
  }

  /// The server's settings without those that this type has made.
  var operatorsSettings: ServerSettings {
    let (entries, automatic): ([ServerSettings.Entry], String) = (
      cluster.settings.entries, cluster.settingsFiles.automaticFile
    )
    let repeated: Set<Int> = Self.repeatedLines(among: entries.map { $0.file == automatic ? ($0.name, $0.value) : nil })
    return cluster.settings.without(repeated.union(entries.indices.filter { Self.isOwn(entries[$0]) }))
  }

  /// Makes the key if the server needs it, and returns the settings for afloat.conf.
  func prepare() throws(HookEnd) -> [(String, String)] {
    let own: ServerSettings = operatorsSettings
    guard !own.isOn("ssl") else { return [] }
    try makeKeyIfMissing()
    return [("ssl", "on"), ("ssl_cert_file", keyFile), ("ssl_key_file", keyFile)]
      + Self.optionalFiles.filter { own[$0] ?? "" != "" }.map { ($0, "") }
  }

  /// No member checks the certificate's name or dates, because channel binding proves the server.
  private func makeKeyIfMissing() throws(HookEnd) {
    guard Files.status(of: keyFile)?.st_size ?? 0 == 0 else { return }
    let request: String =
      "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -sha256 -nodes -days 36500 -keyout -"
    let output: String = try DebianCluster.run(
      "/usr/bin/openssl", request.split(separator: " ").map(String.init) + ["-subj", "/CN=\(cluster.terms.node)"],
      within: .seconds(10))
    guard let start: String.Index = output.firstRange(of: "-----BEGIN")?.lowerBound else {
      throw .tryAgain("cannot make a TLS key: openssl has printed none")
    }
    try cluster.write(keyFile, String(output[start...]))
    cluster.session.notify("made the TLS key \(keyFile), because the members need TLS and this server has ssl = off")
  }
}
