// The members log in only over TLS. Where the operator has left TLS off, Afloat turns it on with a self-signed key of this node.
// The settings have a file of their own, which release 0.3.0 keeps, so a downgraded server still admits the other members.

internal import Glibc
internal import Kernel
internal import Primitives

struct ServerTLS {
  static let fileName: String = "afloat-tls.conf"
  /// PostgreSQL ignores these files while TLS is off, so they may be missing or broken.
  private static let optionalFiles: [String] = ["ssl_ca_file", "ssl_crl_file", "ssl_crl_dir", "ssl_dh_params_file"]

  let cluster: DebianCluster

  private var settingsFile: String { "\(cluster.configuration)/conf.d/\(Self.fileName)" }
  /// It has the key and the certificate.
  private var keyFile: String { "\(cluster.configuration)/afloat.pem" }

  /// The server's settings without those that this type has made.
  var operatorsSettings: ServerSettings {
    let (own, automatic): (String, String) = (settingsFile, cluster.settingsFiles.automaticFile)
    let repeated: [String: String] = cluster.state.temporarySettings
    return cluster.settings.without { $0.file == own || $0.file == automatic && repeated[$0.name] == $0.value }
  }

  /// True if the settings have changed.
  func prepare() throws(HookEnd) -> Bool {
    let own: ServerSettings = operatorsSettings
    // A copy may have brought the leader's postgresql.auto.conf, which names this file too.
    if !own.isOn("ssl") || own["ssl_key_file"] == keyFile { try makeKeyIfMissing() }
    if own.isOn("ssl") { return Files.exists(settingsFile) ? try cluster.write(settingsFile, "", mode: 0o644) : false }
    let settings: [(String, String)] =
      [("ssl", "on"), ("ssl_cert_file", keyFile), ("ssl_key_file", keyFile)]
      + Self.optionalFiles.filter { own[$0] ?? "" != "" }.map { ($0, "") }
    return try cluster.write(settingsFile, settings.map(ServerSettings.line).joined(), mode: 0o644)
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
