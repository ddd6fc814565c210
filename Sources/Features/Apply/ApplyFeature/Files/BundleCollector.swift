// Gathers the files that a configuration names below its directory.

internal import AgentKit
internal import Apply
internal import Kernel
internal import Primitives
internal import Settings

struct BundleCollector {
  private(set) var bundle: Bundle
  /// Named files that stay on this node.
  private(set) var warnings: [String] = []
  private let directory: ConfigurationDirectory
  private var (entryCount, byteCount) = (0, 0)
  /// By directory and stem: the entries whose names suggest a key. The stem of a general name, such as privkey.pem, is nil.
  private var keyEntries: [String: [Substring?: [String]]] = [:]

  init(main: Bundle.File, _ named: Configuration.NamedFiles, in directory: ConfigurationDirectory) throws {
    bundle = Bundle(main: main)
    self.directory = directory
    for path in named.paths.sorted() {
      guard let name = directory.name(of: path) else { continue }
      guard Bundle.isValid(name: name) else {
        throw Refusal(
          .invalid,
          "cannot send \(path) to other members: rename or move it "
            + "(\(Bundle.privateKeyName) and \(Bundle.editedDirectory)/ are reserved; "
            + "a path may have at most \(Bundle.maximumDepth) components of up to 200 bytes each, without control characters)"
        )
      }
      try add(name)
      if named.certificates.contains(path) { for key in keys(beside: name) { try add(key) } }
    }
  }

  private mutating func add(_ name: String) throws {
    guard name != directory.mainName, bundle.files[name] == nil else { return }
    guard let path = directory.path(of: name) else {
      bundle.links = (bundle.links ?? []) + [name]
      return warnings.append(
        "\(name) is a symbolic link, so it is not sent to other members (create the link on each member)")
    }
    entryCount += 1
    guard entryCount <= 2 * Bundle.maximumFileCount, byteCount <= Bundle.maximumByteCount else {
      throw Refusal(.invalid, Bundle.tooLarge)
    }
    guard let facts = try FolderFacts.look(path) else { return }
    guard facts.isFolder else {
      bundle.files[name] = try directory.read(name)
      byteCount += bundle.files[name]?.bytes.count ?? 0
      return try noteDirectories(above: name)
    }
    guard Bundle.isValid(name: name + "/x") else {
      throw Refusal(
        .invalid,
        "\(path) is nested too deeply to send to other members "
          + "(files may be at most \(Bundle.maximumDepth - 1) directories below the configuration directory)")
    }
    if !bundle.owned.contains(where: { name.hasPrefix($0 + "/") }) { bundle.owned.append(name) }
    // Editors and version control keep hidden entries of their own. A served directory needs .well-known.
    for entry in try Files.names(in: path).sorted() where !entry.hasPrefix(".") || entry == ".well-known" {
      try add("\(name)/\(entry)")
    }
  }

  private mutating func noteDirectories(above name: String) throws {
    let parts = name.split(separator: "/")
    for above in (1..<parts.count).map({ parts.prefix($0).joined(separator: "/") })
    where bundle.directoryModes[above] == nil {
      bundle.directoryModes[above] = try FolderFacts.look("\(directory.root)/\(above)").map { $0.mode & 0o777 }
    }
  }

  /// The files in which the balancer looks for the key of a certificate. Afloat's own keys have no PEM text.
  private mutating func keys(beside name: String) -> [String] {
    let leaf = String(name.split(separator: "/").last ?? "")
    let above = String(name.dropLast(leaf.count))
    var stems: [Substring?] = leaf.indices.filter { ".-_".contains(leaf[$0]) }.map { leaf[..<$0] } + [leaf[...]]
    if ["fullchain", "cert", "certificate"].contains(leaf.prefix { $0 != "." }) { stems.append(nil) }
    let places = above.hasSuffix("certs/") ? [above, above.dropLast("certs/".count) + "private/"] : [above]
    return places.flatMap { place in
      let entries: [Substring?: [String]] = keyEntries(in: place)
      return Set(stems.flatMap { entries[$0] ?? [] }).sorted().map { place + $0 }.filter {
        (try? directory.read($0)).flatMap { ClusterKey.parse($0.bytes) } == nil
      }
    }
  }

  /// Hundreds of certificates may share a directory, so it is listed once.
  private mutating func keyEntries(in place: String) -> [Substring?: [String]] {
    if let known = keyEntries[place] { return known }
    var found: [Substring?: [String]] = [:]
    for entry in (try? Files.names(in: "\(directory.root)/\(place)")) ?? [] {
      for suffix in [".key", ".KEY", ".key.pem", "-key.pem", "_key.pem"] where entry.hasSuffix(suffix) {
        found[entry.dropLast(suffix.count), default: []].append(entry)
      }
      if ["privkey.pem", "key.pem", "private.key"].contains(entry) { found[nil, default: []].append(entry) }
    }
    keyEntries[place] = found
    return found
  }
}
