// Keeps the state of a former cluster out of the next one. An agent writes its state until it ends, so a removal only leaves a
// mark, and the next start moves the files.

internal import Kernel

struct FormerState {
  /// Only members have these. They move last, so that an interrupted move is repeated.
  private static let ofMembers = ["intents", "zone.json", "voters"]
  private static let others = [
    "services", "watermarks", "rolling.json", "drained-in-boot", "alerts.json", "sites.json", "acme",
  ]

  let directory: String

  /// `afloat init` writes this file too.
  private var markPath: String { directory + "/left-cluster" }
  var isMarked: Bool { Files.exists(markPath) }

  func mark() throws { try Files.replace(markPath, with: []) }

  /// The caller holds the lock of the state directory.
  func setAsideIfMarked() throws {
    guard isMarked else { return }
    let names = (Self.others + Self.ofMembers).filter { Files.exists("\(directory)/\($0)") }
    if names.contains(where: Self.ofMembers.contains) {
      let kept = "\(directory)/former-cluster-\(Clock.unixNanoseconds / 1_000_000)"
      try Files.makeDirectories(kept, mode: 0o700)
      for name in names { try Files.rename("\(directory)/\(name)", to: "\(kept)/\(name)") }
      try Files.synchronizeDirectory(of: markPath)
    }
    try Files.remove(markPath)
    try Files.synchronizeDirectory(of: markPath)
  }
}
