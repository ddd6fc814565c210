// `balance source` chooses a server by its position, and an `affinity_group` by its name. So backends that list the same hosts in
// the same order all get the names of the first.

extension Section {
  /// The names for the `server` lines in this backend's pool.
  func serverNames(among sections: [Section]) -> [String] {
    let hosts = hashedHosts
    let model = hosts.count > 1 ? sections.first { $0.isBackend && $0.hashedHosts == hosts } : nil
    return (model ?? self).lines.all("server").map { $0[1] }
  }

  private var hashedHosts: [String?] {
    // An external check gets the server's name, and may rely on it.
    guard lines.all("balance").last?[1] == "source", lines.all("external-check").isEmpty else { return [] }
    return lines.all("server").map { SocketAddress($0[2])?.host }
  }
}
