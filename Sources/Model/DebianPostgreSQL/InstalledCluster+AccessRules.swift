// Rules of pg_hba.conf that match no client today, and would match once Afloat listens on all addresses with TLS.

package import Control
internal import Primitives

extension InstalledCluster {
  /// Further included files are not read.
  private static let maximumFileCount: Int = 64

  /// The reason why Afloat must not open this server's port. Nil also if PostgreSQL does not tell.
  package var dormantTrustError: String? {
    let trusting: [AccessRule] = accessRules.filter { $0.isRemote && $0.authentication.first == "trust" }
    guard !trusting.isEmpty, let addresses: String = setting("listen_addresses") else { return nil }
    let hasTLS: Bool = setting("ssl") == "on"
    return trusting.first { Self.isDormant($0, listeningOn: addresses, hasTLS: hasTLS) }.map {
      "the rule '\($0.text)' in pg_hba.conf would admit remote clients without a password once Afloat opens the port "
        + "(remove it, or change trust to scram-sha-256; to keep it, first set listen_addresses = '*' and ssl = on yourself)"
    }
  }

  /// The first rule whose clients change when Afloat turns TLS on.
  package var ruleChangedByTLS: AccessRule? {
    accessRules.first { ["hostssl", "hostnossl"].contains($0.type) }.flatMap { setting("ssl") == "off" ? $0 : nil }
  }

  /// A rule for one network is in effect already if the server listens in that network.
  package static func isDormant(_ rule: AccessRule, listeningOn value: String, hasTLS: Bool) -> Bool {
    if rule.type == "hostssl", !hasTLS { return true }
    return !value.split { $0 == "," || $0 == " " }.contains { name in
      guard let address: IPAddress = IPAddress(String(name)) else { return name == "*" }
      if address.isUnspecified { return true }
      return !address.isLoopback && rule.network.map { $0.length >= 8 && $0.contains(address) } == true
    }
  }

  /// The rules of pg_hba.conf and of the files that it includes, in no particular order.
  private var accessRules: [AccessRule] {
    var (paths, rules): ([String], [AccessRule]) = ([setting("hba_file") ?? "\(configuration)/pg_hba.conf"], [])
    for _ in 0..<Self.maximumFileCount {
      guard let path: String = paths.popLast() else { break }
      let lines: [String] = (Self.asPostgres("/bin/cat", path) ?? "").utf8.split(separator: 10).map {
        String(decoding: $0, as: UTF8.self)
      }
      let found: [AccessRule] = AccessRule.all(in: lines)
      rules += found
      paths += found.filter { $0.isInclude && $0.words.count > 1 }.flatMap { Self.files(of: $0, in: path) }
    }
    return rules
  }

  private static func files(of include: AccessRule, in path: String) -> [String] {
    let name: String = include.words[1].filter { $0 != "\"" }
    let place: String = name.hasPrefix("/") ? name : "\(path[..<(path.lastIndex(of: "/") ?? path.startIndex)])/\(name)"
    guard include.type == "include_dir" else { return [place] }
    return (asPostgres("/bin/ls", place) ?? "").split(separator: "\n").filter { $0.hasSuffix(".conf") }.map {
      "\(place)/\($0)"
    }
  }
}
