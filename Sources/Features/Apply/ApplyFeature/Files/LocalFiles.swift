// Compares this member's named files with those of the version that it has installed.

internal import Apply
internal import Primitives
internal import Settings

struct LocalFiles {
  /// A certificate and its key with these names belong together through their directory.
  private static let generalStems: Set<Substring> = ["fullchain", "cert", "certificate", "privkey", "key", "private"]

  private let directory: ConfigurationDirectory
  private let installed: [String: Bundle.File]

  init(_ place: ApplyPlace) { (directory, installed) = (place.directory, place.store.installed?.files ?? [:]) }

  /// Certificates that were renewed on this member, and that the bundle does not change. It would bring the older ones back.
  func renewed(beside bundle: Bundle) -> [String: Bundle.File] {
    let all = bundle.files.filter(\.value.isPEM)
    let changedPairs = Set(all.filter { installed[$0.key]?.bytes != $0.value.bytes }.keys.map(Self.pair))
    var renewed: [String: Bundle.File] = [:]
    for (name, file) in all where installed[name]?.bytes == file.bytes {
      guard let own = try? directory.read(name), own.bytes != file.bytes, own.holds("-----END ") else { continue }
      // A certificate and its key in separate files must come from the same source.
      if !changedPairs.contains(Self.pair(name)) || own.holds("CERTIFICATE-----") && own.holds("PRIVATE KEY-----") {
        renewed[name] = own
      }
    }
    return renewed
  }

  /// The same for the usual names of a certificate and its key.
  private static func pair(_ name: String) -> String {
    let parts = name.split(separator: "/")
    let stem = parts.last?.prefix { !".-_".contains($0) } ?? ""
    return generalStems.contains(stem) ? parts.dropLast().joined(separator: "/") + "/" : String(stem)
  }

  /// Files in a distributed directory that no version has.
  private func strays(beside bundle: Bundle) -> [String] {
    guard !bundle.owned.isEmpty, let configuration = try? Configuration.parse(bundle.main.bytes, file: directory.file),
      let own = try? BundleCollector(
        main: bundle.main, configuration.namedFiles(in: bundle.main.bytes, file: directory.file), in: directory)
    else { return [] }
    return own.bundle.files.keys.filter { bundle.removes($0) && installed[$0] == nil }.sorted()
  }

  /// The files that differ here although the bundle does not change them. A change restores one, and a warning keeps one.
  func findings(for bundle: Bundle) -> ApplyFindings {
    let renewed = renewed(beside: bundle)
    let restored = bundle.files.filter { name, file in
      installed[name]?.bytes == file.bytes && renewed[name] == nil && directory.path(of: name) != nil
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
    if case let strays = strays(beside: bundle), !strays.isEmpty {
      findings.warnings +=
        ["files that were never applied: \(strays.shortList) (delete them, or run afloat apply on that member)"]
        .fittingFrame
    }
    return findings
  }
}
