// The files for TLS that a bundle changes. A reload only warns of a bad replacement, since the balancer keeps the earlier content
// in memory. An apply would put that file on every member's disk, where the next restart finds it.

internal import APIModel
internal import AgentKit
internal import Apply

struct ChangedCertificates: Sendable {
  private let directory: ConfigurationDirectory
  private let files: [String: Bundle.File]
  private let installed: [String: Bundle.File]
  private let removed: [String]

  init(in bundle: Bundle, _ place: ApplyPlace) {
    (directory, files, installed) = (place.directory, bundle.files, place.store.installed?.files ?? [:])
    removed = installed.keys.filter(bundle.removes)
  }

  private func isChanged(_ name: String) -> Bool { installed[name]?.bytes != files[name]?.bytes }

  /// The file, and the separate certificates and keys whose names suggest that they belong to it.
  private func group(of name: String) -> [String] {
    guard (installed[name] ?? files[name])?.hasCertificateAndKey != true else { return [name] }
    let pair = LocalFiles.pair(name)
    return [name]
      + (Array(files.keys) + removed).filter { other in
        guard other != name, LocalFiles.pair(other) == pair, let file = installed[other] ?? files[other] else {
          return false
        }
        return file.isPEM && !file.hasCertificateAndKey
      }
  }

  /// `rows` describe this member's disk, so only a member that already has the new content can judge it. The author does.
  func risks(_ rows: [APICertificate]) -> [Risk] {
    for row in rows where row.fault != nil || row.state == .expired {
      guard let name = directory.name(of: row.file), files[name] != nil, case let all = group(of: name),
        isChanged(name) || row.fault != nil && all.contains(where: isChanged),
        all.allSatisfy({ (try? directory.read($0))?.bytes == files[$0]?.bytes })
      else { continue }
      return [
        Risk(
          .filesUnusable, row.fault ?? "\(row.file) expired at \(row.notAfter?.minute ?? "")",
          remedy: "replace the file before this agent restarts", price: "it needs --watch 0 too")
      ]
    }
    return []
  }

  /// The installed contents of these certificates and their keys.
  func earlierFiles(of names: Set<String>, hasExpired: (Bundle.File) -> Bool) -> [String: Bundle.File] {
    let all = Set(names.filter { files[$0] != nil && installed[$0].map(hasExpired) != true }.flatMap(group))
    var earlier = installed.filter { all.contains($0.key) && isChanged($0.key) }
    // A group may hold several pairs, such as www.a.org and www.b.org. An expired certificate stays out only with its key.
    for (name, file) in earlier where hasExpired(file) {
      let stem = name[..<(name.lastIndex(of: ".") ?? name.endIndex)]
      let keys = [".key", "-key.pem", "_key.pem", ".key.pem"].map { "\(stem)\($0)" } + [name + ".key"]
      guard let key = keys.first(where: all.contains) else { continue }
      (earlier[name], earlier[key]) = (nil, nil)
    }
    return earlier
  }
}
