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

  init(of bundle: Bundle, _ configuration: Configuration, in directory: ConfigurationDirectory) {
    (self.bundle, self.directory) = (bundle, directory)
    roots = configuration.staticRoutes.map(\.root).compactMap(directory.name)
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
