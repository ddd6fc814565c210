// Rules of pg_hba.conf that match no client today, and would match once Afloat listens on all addresses with TLS.

package import Control
internal import Primitives

extension InstalledCluster {
  /// Further included files are not read.
  private static let maximumFileCount: Int = 64

  package var remoteTrustRules: [AccessRule] {
    accessRules.filter { $0.isRemote && $0.authentication.first == "trust" }
  }

  /// The reason why Afloat must not open this server's port. Nil also if PostgreSQL does not tell.
  package var dormantTrustError: String? {
    let trusting: [AccessRule] = remoteTrustRules
    guard !trusting.isEmpty, let addresses: String = setting("listen_addresses") else { return nil }
    let hasTLS: Bool = !lacksOwnTLS
    return trusting.first { Self.isDormant($0, listeningOn: addresses, hasTLS: hasTLS) }.map {
      "the rule '\($0.text)' in pg_hba.conf would admit remote clients without a password once Afloat opens the port "
        + "(remove it, or change trust to scram-sha-256; to keep it, first set listen_addresses = '*' and ssl = on yourself)"
    }
  }

  /// The first rule whose clients change when Afloat turns TLS on.
  package var ruleChangedByTLS: AccessRule? {
    accessRules.first { ["hostssl", "hostnossl"].contains($0.type) }.flatMap { lacksOwnTLS ? $0 : nil }
  }

  /// The end of the path of the key that Afloat makes for a server with `ssl = off`.
  package static let keyName: String = "/afloat.pem"

  /// Also true after Afloat has turned TLS on.
  private var lacksOwnTLS: Bool { setting("ssl") == "off" || setting("ssl_key_file")?.hasSuffix(Self.keyName) == true }

  /// A rule for one network is in effect already if the server listens in that network.
  package static func isDormant(_ rule: AccessRule, listeningOn value: String, hasTLS: Bool) -> Bool {
    if rule.type == "hostssl", !hasTLS { return true }
    return !value.split { $0 == "," || $0 == " " }.contains { name in
      guard let address: IPAddress = IPAddress(String(name)) else { return name == "*" }
      if address.isUnspecified { return true }
      return !address.isLoopback && rule.network.map { $0.length >= 8 && $0.contains(address) } == true
    }
  }

  private var accessRules: [AccessRule] {
    Self.operatorsRules(
      in: setting("hba_file") ?? "\(configuration)/pg_hba.conf",
      read: { Array((Self.asPostgres("/bin/cat", $0) ?? "").utf8) },
      list: { (Self.asPostgres("/bin/ls", $0) ?? "").split(separator: "\n").map(String.init) })
  }

  /// The rules of a pg_hba.conf outside Afloat's blocks, and then those of the files that it includes.
  package static func operatorsRules(in file: String, read: (String) -> [UInt8], list: (String) -> [String])
    -> [AccessRule]
  {
    var (paths, rules): ([String], [AccessRule]) = ([file], [])
    for _ in 0..<maximumFileCount {
      guard !paths.isEmpty else { break }
      let path: String = paths.removeFirst()
      var isAfloats: Bool = false
      let lines: [String] = read(path).split(separator: 10).map { String(decoding: $0, as: UTF8.self) }.filter { line in
        if line.hasPrefix("# Afloat: ") { isAfloats = !line.hasPrefix("# Afloat: end") }
        return !isAfloats
      }
      let found: [AccessRule] = AccessRule.all(in: lines)
      rules += found
      for include in found where include.isInclude && include.words.count > 1 {
        let name: String = include.words[1].filter { $0 != "\"" }
        let place: String =
          name.hasPrefix("/") ? name : "\(path[..<(path.lastIndex(of: "/") ?? path.startIndex)])/\(name)"
        paths +=
          include.type == "include_dir"
          ? list(place).filter { $0.hasSuffix(".conf") }.sorted().map { "\(place)/\($0)" } : [place]
      }
    }
    return rules
  }
}
