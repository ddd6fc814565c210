// The part of a bundle that static routes serve. The balancer has no privileges, so the modes decide whether clients get it.

internal import Apply
internal import Control
internal import Kernel
internal import Settings

struct StaticContent {
  private static let balancerGroup: String = "afloat"

  private let bundle: Bundle
  private let directory: ConfigurationDirectory
  private let roots: [String]
  private let compresses: Bool

  init(of bundle: Bundle, _ configuration: Configuration, in directory: ConfigurationDirectory) {
    (self.bundle, self.directory) = (bundle, directory)
    roots = configuration.staticRoutes.map(\.root).compactMap(directory.name)
    compresses = configuration.listeners.contains { listener in
      listener.routes.contains {
        if case .files = $0.action { ($0.compress ?? listener.compress)?.with.isEmpty == false } else { false }
      }
    }
  }

  private func isServed(_ name: String) -> Bool { roots.contains { name == $0 || name.hasPrefix($0 + "/") } }

  var directoryModes: [String: UInt32] { bundle.directoryModes.filter { isServed($0.key) } }

  /// A root that had files in the earlier content, and has none left.
  func emptiedRoot(since earlier: Self?) -> String? {
    roots.first { root in
      let had = (earlier?.bundle.files ?? [:]).keys.filter { $0.hasPrefix(root + "/") }
      return had.contains(where: bundle.removes) && !bundle.files.keys.contains { $0.hasPrefix(root + "/") }
    }
  }

  /// Precompressed copies that this member ignores for their age. A bundle carries no times, so other members would serve them.
  func outdatedCopies(since earlier: Self?) -> [String] {
    guard compresses else { return [] }
    func time(_ name: String) -> Int64 { (try? FileStamp(path: "\(directory.root)/\(name)"))?.modifiedUnixSeconds ?? 0 }
    func isNew(_ name: String) -> Bool {
      earlier?.compresses != true || earlier?.bundle.files[name] != bundle.files[name]
    }
    return bundle.files.keys.filter(isServed).sorted().flatMap { original in
      [".gz", ".br", ".zst"].map { original + $0 }.filter { copy in
        bundle.files[copy] != nil && (isNew(original) || isNew(copy)) && time(copy) + 2 < time(original)
      }
    }
  }

  /// A bundle carries no owners, and no groups of directories.
  var unreadable: [String] {
    let files = bundle.files.filter {
      isServed($0.key) && $0.value.mode & ($0.value.group == Self.balancerGroup ? 0o040 : 0o004) == 0
    }
    return (Array(files.keys) + directoryModes.filter { $0.value & 0o001 == 0 }.keys).sorted()
  }

  /// Other directories may protect keys, so only these gain permissions, and only when a version changes their mode.
  func openDirectories(changedSince installed: Bundle?) throws {
    for (name, mode) in directoryModes where installed?.directoryModes[name] ?? mode != mode {
      guard let path = directory.path(of: name), let present = try FolderFacts.look(path)?.mode,
        mode & 0o055 & ~present != 0
      else { continue }
      try Files.changeMode(path, to: present & 0o7777 | mode & 0o055)
    }
  }
}

extension Configuration {
  var staticRoutes: [(name: String, root: String)] {
    listeners.flatMap(\.routes).compactMap { if case .files(let root, _) = $0.action { ($0.name, root) } else { nil } }
  }
}
