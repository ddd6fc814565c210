// The directory of the configuration file, as the installer's disk. It follows no symbolic link, so no name leads out of it.

internal import AgentKit
internal import Apply
internal import Kernel
internal import Settings

struct ConfigurationDirectory: InstallerDisk, Sendable {
  /// The configuration file as the agent was given it.
  let file: String
  let mainName: String
  /// Absolute, and without links.
  let root: String
  private let stateDirectory: String
  private var journalName = "journal.json"

  init(file: String, stateDirectory: String) {
    self.file = file
    mainName = String(file.split(separator: "/").last ?? "")
    root =
      (try? Files.resolved(LoadedConfiguration.resolve(".", besides: file)))
      ?? String(file.dropLast(mainName.count + 1))
    self.stateDirectory = stateDirectory
  }

  /// The same directory, with the journal of the operator's own edits. That one lasts as long as the whole apply.
  var ofEdits: Self {
    var other = self
    other.journalName = "edits.json"
    return other
  }

  private var journal: StateFile<InstallJournal> {
    StateFile("\(stateDirectory)/apply/\(journalName)", onDamage: .setAside(alsoIfUnreadable: false), format: 1)
  }

  var hasJournal: Bool { Files.exists(journal.path) }
  func readJournal() throws -> InstallJournal? { try journal.read().value }

  func writeJournal(_ next: InstallJournal?) throws {
    if let next { return try journal.write(next, makesDirectory: true) }
    guard hasJournal else { return }
    try Files.remove(journal.path)
    try Files.synchronizeDirectory(of: journal.path)
  }

  /// The name of a path in the configuration; nil if it is not below this directory.
  func name(of path: String) -> String? {
    func parts(_ text: String) -> [Substring] { text.split(separator: "/").filter { $0 != "." } }
    let (all, given) = (parts(path), parts(String(file.dropLast(mainName.count))))
    let start = path.hasPrefix("/") == file.hasPrefix("/") && all.starts(with: given) ? given : parts(root)
    guard all.count > start.count, all.starts(with: start), !all.dropFirst(start.count).contains("..") else {
      return nil
    }
    return all.dropFirst(start.count).joined(separator: "/")
  }

  /// Nil if the name passes a symbolic link.
  func path(of name: String) -> String? {
    var path = root
    for part in name.split(separator: "/") {
      path += "/" + part
      guard (try? Files.resolved(path)) ?? path == path else { return nil }
    }
    return path
  }

  private func inside(_ name: String) throws -> String {
    guard let path = path(of: name) else {
      throw Refusal(
        .conflict,
        "\(root)/\(name) has a symbolic link in its path, which `afloat apply` does not follow "
          + "(replace the link with a real file or directory)")
    }
    return path
  }

  func read(_ name: String) throws -> Bundle.File? {
    let path = try inside(name)
    guard Files.exists(path) else { return nil }
    let (bytes, mode) = try Files.readWithMode(path, limit: Bundle.maximumByteCount)
    guard bytes.count <= Bundle.maximumByteCount else { throw Refusal(.conflict, Bundle.tooLarge) }
    return Bundle.File(bytes: bytes, mode: mode & 0o777, group: Files.group(of: path))
  }

  func write(_ file: Bundle.File?, to name: String, directoryModes: [String: UInt32]) throws {
    let path = try inside(name)
    guard let file else {
      try Files.remove(path)
      return try Files.synchronizeDirectory(of: path)
    }
    let parts = name.split(separator: "/")
    for directory in (1..<parts.count).map({ parts.prefix($0).joined(separator: "/") }) {
      let place = try inside(directory)
      if let present = try FolderFacts.look(place)?.mode {
        // A key may rely on its directory's mode.
        let tighter = present & ((directoryModes[directory] ?? 0o777) | 0o7700)
        if tighter != present, file.isPEM { try Files.changeMode(place, to: tighter) }
        continue
      }
      try Files.makeDirectories(place, mode: 0o700)
      try Files.changeMode(place, to: (directoryModes[directory] ?? 0o755) & 0o777)
      try Files.synchronizeDirectory(of: place)
    }
    try Files.replaceKeepingOwner(path, with: file.bytes, mode: isConfiguration(name) ? file.mode & 0o770 : file.mode)
    // Without that group on this machine, root's is the safe one.
    if file.group != Files.group(of: path) {
      try Files.changeGroup(path, to: file.group.flatMap { Files.faultOfGroup($0) == nil ? $0 : nil } ?? "root")
    }
  }

  /// The configuration file and its saved copies may hold secrets, so other users never get a permission for them.
  private func isConfiguration(_ name: String) -> Bool { name == mainName || name.hasPrefix(mainName + ".") }

  /// Edits of the configuration file that a failed trial has taken back.
  var undoneEdits: [String] {
    ((try? Files.names(in: root)) ?? []).filter { $0.hasPrefix(mainName + ".undone-") }.sorted().map { "\(root)/\($0)" }
  }

  /// The directories that hold replaced hand edits.
  var keptEdits: [String] {
    let kept = "\(root)/\(Bundle.editedDirectory)"
    return ((try? Files.names(in: kept)) ?? []).sorted().map { "\(kept)/\($0)" }
  }
}

extension Bundle.File {
  init(_ contents: FileContents) { self.init(bytes: contents.bytes, mode: contents.mode & 0o777) }

  /// It holds certificates or a private key.
  var isPEM: Bool { holds("-----BEGIN ") }
  var hasCertificateAndKey: Bool { holds("CERTIFICATE-----") && holds("PRIVATE KEY-----") }
  var contents: FileContents { FileContents(bytes: bytes, mode: mode) }
}
