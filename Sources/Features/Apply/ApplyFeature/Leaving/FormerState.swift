// Keeps the state of a former cluster out of the next one. An agent writes its state until it ends, so a removal only leaves a
// mark, and the next start moves the files.

internal import Kernel

struct FormerState {
  /// Only members have these. They move last, so that an interrupted move is repeated.
  private static let ofMembers = ["intents", "zone.json", "voters"]
  private static let others = [
    "services", "watermarks", "rolling.json", "drained-in-boot", "alerts.json", "sites.json", "acme", "clock.json",
    "blocks",
  ]
  /// A join replaces these itself, so they move only after `afloat init`.
  private static let ofVersions = ["apply", "configurations"]

  let directory: String

  /// `afloat init` writes this file too, with the content "init".
  private var markPath: String { directory + "/left-cluster" }
  var isMarked: Bool { Files.exists(markPath) }
  var isMarkedByInit: Bool { (try? Files.read(markPath, limit: 16))?.starts(with: "init".utf8) == true }

  func mark() throws { try Files.replace(markPath, with: []) }

  /// The caller holds the lock of the state directory.
  func setAsideIfMarked() throws {
    guard isMarked else { return }
    func exists(_ name: String) -> Bool { Files.exists("\(directory)/\(name)") }
    var names = isMarkedByInit ? Self.ofVersions.filter(exists) : []
    if Self.ofMembers.contains(where: exists) { names += (Self.others + Self.ofMembers).filter(exists) }
    if !names.isEmpty {
      let kept = "\(directory)/former-cluster-\(Clock.unixNanoseconds / 1_000_000)"
      try Files.makeDirectories(kept, mode: 0o700)
      for name in names { try Files.rename("\(directory)/\(name)", to: "\(kept)/\(name)") }
      try Files.synchronizeDirectory(of: markPath)
    }
    try Files.remove(markPath)
    try Files.synchronizeDirectory(of: markPath)
  }
}
