// Compares this member's named files with those of the version that it has installed.

internal import Apply

struct LocalFiles {
  private let directory: ConfigurationDirectory
  private let installed: [String: Bundle.File]

  init(_ place: ApplyPlace) { (directory, installed) = (place.directory, place.store.installed?.files ?? [:]) }

  /// Certificates that were renewed on this member, and that the bundle does not change. It would bring the older ones back.
  func renewed(beside bundle: Bundle) -> [String: Bundle.File] {
    let unchanged = bundle.files.filter { $0.value.isPEM && installed[$0.key]?.bytes == $0.value.bytes }
    let changesNone = unchanged.count == bundle.files.values.count(where: \.isPEM)
    var renewed: [String: Bundle.File] = [:]
    for (name, file) in unchanged {
      guard let own = try? directory.read(name), own.bytes != file.bytes, own.holds("-----END ") else { continue }
      // A certificate and its key in separate files must come from the same source.
      if changesNone || own.holds("CERTIFICATE-----") && own.holds("PRIVATE KEY-----") { renewed[name] = own }
    }
    return renewed
  }

  /// The files that are missing or edited here, and that the bundle restores although it does not change them.
  func drifted(from bundle: Bundle) -> [String] {
    let renewed = renewed(beside: bundle)
    return bundle.files.filter { name, file in
      installed[name]?.bytes == file.bytes && renewed[name] == nil && directory.path(of: name) != nil
        && (try? directory.read(name))?.bytes != file.bytes
    }.keys.sorted()
  }
}
