// Compares this member's named files with those of the version that it has installed.

internal import Apply
internal import Primitives
internal import Settings

struct LocalFiles {
  /// A certificate and its key with these names belong together through their directory.
  private static let generalStems: Set<Substring> = ["fullchain", "cert", "certificate", "privkey", "key", "private"]

  private let place: ApplyPlace
  private let installed: [String: Bundle.File]

  init(_ place: ApplyPlace) { (self.place, installed) = (place, place.store.installed?.files ?? [:]) }

  private var directory: ConfigurationDirectory { place.directory }

  /// This member's files that take the place of the bundle's.
  func kept(beside bundle: Bundle, isForced: Bool) -> [String: Bundle.File] {
    let secrets = editedSecrets(beside: bundle).filter { !isForced && !changes(bundle, $0.key) }
    return renewed(beside: bundle).merging(secrets) { $1 }
  }

  /// A secret that was edited here, and that the bundle changes in another way.
  func conflictingSecret(in bundle: Bundle) -> String? {
    editedSecrets(beside: bundle).keys.filter { changes(bundle, $0) }.min()
  }

  private func changes(_ bundle: Bundle, _ name: String) -> Bool { installed[name]?.bytes != bundle.files[name]?.bytes }

  /// Overwriting one of these could bring back a removed user or a leaked token.
  private func editedSecrets(beside bundle: Bundle) -> [String: Bundle.File] {
    var edited: [String: Bundle.File] = [:]
    for (name, bytes) in place.secrets(in: bundle) {
      guard let applied = installed[name], let own = try? directory.read(name) else { continue }
      if own.bytes != applied.bytes, own.bytes != bytes { edited[name] = own }
    }
    return edited
  }

  /// Certificates that were renewed on this member, and that the bundle does not change. It would bring the older ones back.
  private func renewed(beside bundle: Bundle) -> [String: Bundle.File] {
    let all = bundle.files.filter(\.value.isPEM)
    let changedPairs = Set(all.filter { installed[$0.key]?.bytes != $0.value.bytes }.keys.map(Self.pair))
    var renewed: [String: Bundle.File] = [:]
    for (name, file) in all where installed[name]?.bytes == file.bytes {
      guard let own = try? directory.read(name), own.bytes != file.bytes, own.holds("-----END ") else { continue }
      // A certificate and its key in separate files must come from the same source.
      if !changedPairs.contains(Self.pair(name)) || own.hasCertificateAndKey {
        renewed[name] = own
      }
    }
    return renewed
  }

  /// The same for the usual names of a certificate and its key.
  static func pair(_ name: String) -> String {
    let parts = name.split(separator: "/")
    let stem = parts.last?.prefix { !".-_".contains($0) } ?? ""
    return generalStems.contains(stem) ? parts.dropLast().joined(separator: "/") + "/" : String(stem)
  }

  /// The files on this disk that a configuration file names.
  private func named(by main: Bundle.File) -> [String: Bundle.File]? {
    try? BundleCollector(main: main, place.parsed.namedFiles(main.bytes), in: directory).bundle.files
  }

  /// The files for TLS that the bundle brings into use. A check must not judge a leftover that has the same name.
  func unusedPEMFiles(of bundle: Bundle, running: Bundle.File) -> Set<String> {
    let new = Set(bundle.files.filter { installed[$0.key] == nil && $0.value.isPEM }.keys)
    guard !new.isEmpty, let used = named(by: running) else { return [] }
    return new.subtracting(used.keys)
  }

  /// Files in a distributed directory that no version has.
  func strays(beside bundle: Bundle) -> [String] {
    guard !bundle.owned.isEmpty, let own = named(by: bundle.main) else { return [] }
    return own.keys.filter { bundle.removes($0) && installed[$0] == nil }.sorted()
  }

  /// The files that differ here although the bundle does not change them. A change restores one, and a warning keeps one.
  func findings(for bundle: Bundle, isForced: Bool = false) -> ApplyFindings {
    let (renewed, kept) = (renewed(beside: bundle), kept(beside: bundle, isForced: isForced))
    let restored = bundle.files.filter { name, file in
      installed[name]?.bytes == file.bytes && kept[name] == nil && directory.path(of: name) != nil
        && (try? directory.read(name))?.bytes != file.bytes
    }
    var findings = ApplyFindings(
      changes: restored.keys.sorted().map {
        "file \($0) differs from the cluster's copy, and will be restored from that copy"
      }
      .fittingFrame,
      warnings: renewed.keys.sorted().map {
        "\($0) differs from the cluster's copy, but is kept because it may have been renewed locally "
          + "(to replace the file, delete it on that member, then run `afloat apply` on another member)"
      }.fittingFrame)
    findings.warnings +=
      kept.keys.filter { renewed[$0] == nil }.sorted().map {
        "the secret file \($0) keeps changes that were never applied "
          + "(run `afloat apply` on that member to send them, or `afloat apply --force` on another member to replace them)"
      }.fittingFrame
    if case let strays = strays(beside: bundle), !strays.isEmpty {
      findings.warnings +=
        ["files that were never applied: \(strays.shortList) (delete them, or run afloat apply on that member)"]
        .fittingFrame
    }
    return findings
  }
}
