// Finds applied files that differ on this member's disk, as after the restore of a backup.
// An operator's edit looks the same, so a difference counts only if the agent has started with it, or once it has lasted.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Primitives
internal import Settings

struct FileDrift: Sendable {
  struct Report: Codable, Sendable {
    /// The ID of the installed version.
    var version: String
    /// Of the differences. Members with the same hash agree with each other, as when another tool copies their files.
    var hash: UInt64
    /// The same of the differences that have lasted. Members scan at different times, so either hash alone may differ for a while.
    var lastingHash: UInt64
    var condition: Condition?
  }

  /// A scan reads all applied files.
  private static let interval = TimeSpan.seconds(30)
  static let editingTime = TimeSpan.seconds(900)

  private let versionAtStart: String?
  private var last: (report: Report, at: Instant)?
  /// By name: the hash of the content that differs, and the time from which it counts.
  private var due: [String: (hash: UInt64, at: Instant)] = [:]
  /// By name: the hash of the last content that has counted.
  private var lasting: [String: UInt64] = [:]
  /// By name: the hashes of its contents in the stored versions. Read only when needed.
  private var history: [String: Set<UInt64>]?

  /// The digest of the running configuration, and the time from which it counts if it is not the applied one.
  private var running: (digest: UInt64, at: Instant)

  init(_ place: ApplyPlace, now: Instant) {
    versionAtStart = place.store.entries.last?.version.id
    running = (place.board.configuration.digest, now)
  }

  /// A start loads whichever configuration file is on the disk, without a trial.
  mutating func unappliedConfiguration(_ place: ApplyPlace, now: Instant) -> Condition? {
    // An install loads its file before it notes the version.
    let (entry, digest, node) = (place.store.entries.last, place.board.configuration.digest, place.plan.node)
    if digest != running.digest { running = (digest, now + Self.editingTime) }
    guard let entry, entry.configuration != digest, now >= running.at else { return nil }
    return Condition(
      .hostProblem, .node(node.text),
      "\(node) runs a configuration file that differs from the applied version \(entry.version.serial)",
      remedy: "to restore that version, run afloat apply on another member; to keep the file, run it on \(node)")
  }

  /// Waits for the disk. Nil without a version, and while one is being installed.
  mutating func report(_ place: ApplyPlace, now: Instant) -> Report? {
    guard let version = place.store.entries.last?.version, !place.directory.hasJournal else { return nil }
    if let last, last.report.version == version.id, now - last.at < Self.interval { return last.report }
    if last?.report.version != version.id { history = nil }
    guard let bundle = place.store.bundle(version.content) else { return nil }
    let found = differences(from: bundle, place)
    guard place.store.entries.last?.version.id == version.id, !place.directory.hasJournal else { return nil }
    let deadline = last == nil && version.id == versionAtStart ? now : now + Self.editingTime
    due = found.mapValues { (hash: $0, at: deadline) }.merging(due.filter { found[$0.key] == $0.value.hash }) { $1 }
    lasting = lasting.filter { found[$0.key] != nil }
    for (name, difference) in due where difference.at <= now { lasting[name] = difference.hash }
    var report = Report(version: version.id, hash: Self.hash(of: found), lastingHash: Self.hash(of: lasting))
    if case let names = lasting.keys.sorted(), !names.isEmpty {
      let node = place.plan.node
      report.condition = Condition(
        .hostProblem, .node(node.text),
        "files on \(node) differ from the applied version \(version.serial): \(names.shortList)",
        remedy:
          "to restore them, run afloat apply on another member and follow its warnings; to keep them, run it on \(node)"
      )
    }
    last = (report, now)
    return report
  }

  private static func hash(of files: [String: UInt64]) -> UInt64 {
    files.reduce(0) { $0 &+ (StableHash.hash($1.key) ^ $1.value) }
  }

  /// By name: the hash of the content, or 0 for a missing file. Secrets have comparisons of their own.
  private mutating func differences(from bundle: Bundle, _ place: ApplyPlace) -> [String: UInt64] {
    let (directory, secrets) = (place.directory, place.secrets(in: bundle))
    let keys = place.keyNames(of: place.board.configuration) + [ApplyKeys.publicName]
    var found: [String: UInt64] = [:]
    for name in Array(bundle.files.keys) + LocalFiles(place).strays(beside: bundle) {
      guard secrets[name] == nil, !keys.contains(name), directory.path(of: name) != nil else { continue }
      let (own, applied) = (try? directory.read(name), bundle.files[name])
      guard own?.bytes != applied?.bytes else { continue }
      let hash = own.map { StableHash.hash($0.bytes) } ?? 0
      // Programs add files and renew certificates on one member, so a certificate counts only with an earlier version's content.
      guard own?.isPEM == true ? appliedContents(of: name, place.store).contains(hash) : applied != nil else {
        continue
      }
      found[name] = hash
    }
    return found
  }

  private mutating func appliedContents(of name: String, _ store: BundleStore) -> Set<UInt64> {
    if history == nil {
      var all: [String: Set<UInt64>] = [:]
      for entry in store.entries {
        for (name, file) in store.bundle(entry.version.content)?.files ?? [:] {
          all[name, default: []].insert(StableHash.hash(file.bytes))
        }
      }
      history = all
    }
    return history?[name] ?? []
  }
}
