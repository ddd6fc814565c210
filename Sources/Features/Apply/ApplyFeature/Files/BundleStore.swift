// The bundles on this member's disk, by their digests, and the list of the versions that it has installed.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Cryptography
internal import FoundationEssentials
internal import Kernel
internal import Primitives
internal import Settings
internal import Synchronization

final class BundleStore: Sendable {
  struct Entry: Codable, Sendable {
    var version: Version
    /// The hash of its configuration file.
    var configuration: UInt64
    /// The newest number in this member's history at the install. Joins and earlier releases store none.
    var number: Int?
  }

  /// A part of a stored bundle that fits into one frame.
  struct Piece: Codable, Sendable {
    static let byteCount = 40_000
    static let maximumCount = BundleStore.maximumByteCount / byteCount + 1

    var base64: String
    var isLast: Bool

    var bytes: [UInt8] { Array(Data(base64Encoded: base64) ?? Data()) }
  }

  private struct Log: Codable {
    var format = 1
    var entries: [Entry] = []
  }

  /// Older versions cannot be rolled back to.
  private static let maximumEntryCount = 20
  private static let maximumByteCount = 2 * Bundle.maximumByteCount + (2 << 20)
  /// A bundle without an entry may belong to a run that is under way.
  private static let graceNanoseconds: Int64 = 3_600_000_000_000
  private static let maximumLooseCount = 8

  let recordFile: StateFile<ApplyRecord>
  private let directory: String
  /// The directory of apply.key.
  private let keyDirectory: String
  private let logFile: StateFile<Log>
  private let log: Mutex<[Entry]>
  private let served = Mutex<(content: String, bytes: [UInt8])?>(nil)

  init(stateDirectory: String, keyDirectory: String) {
    self.keyDirectory = keyDirectory
    directory = stateDirectory + "/apply"
    recordFile = StateFile(directory + "/record.json", onDamage: .setAside(alsoIfUnreadable: false), format: 1)
    logFile = StateFile(directory + "/versions.json", onDamage: .reset, format: 1)
    log = Mutex((try? logFile.read().value)?.entries ?? [])
  }

  /// Oldest first.
  var entries: [Entry] { log.withLock { $0 } }
  var installed: Bundle? { entries.last.flatMap { bundle($0.version.content) } }

  func versions(_ history: any ConfigurationControl) -> [APIVersion] {
    let accepted = history.acceptedNumbers().map {
      ($0, (try? history.acceptedFile(number: $0)).map { StableHash.hash($0.bytes) })
    }
    // Both lists are in the order of time, and a file may stand in them several times.
    var limit = Int.max
    let taken = Set(
      entries.filter { entry in accepted.contains { $0.0 == entry.number && $0.1 == entry.configuration } }.compactMap(
        \.number))
    return entries.reversed().map { entry in
      let fitting = accepted.filter { $0.0 <= limit && $0.1 == entry.configuration }.map { $0.0 }
      let number: Int? = fitting.last { $0 == entry.number } ?? fitting.last { !taken.contains($0) }
      limit = number ?? limit
      let version = entry.version
      return APIVersion(
        serial: version.serial, author: version.author, applied: APITime(unixSeconds: version.time), number: number)
    }.reversed()
  }

  private static func digest(_ bytes: [UInt8]) -> String { Hexadecimal.text(SHA256Digest.of(bytes).bytes) }
  private func path(_ content: String) -> String { "\(directory)/bundles/\(content)" }

  private func bytes(_ content: String) -> [UInt8]? {
    guard Hexadecimal.bytes(content)?.count == 32 else { return nil }
    return (try? Files.read(path(content), limit: Self.maximumByteCount)).flatMap {
      Self.digest($0) == content ? $0 : nil
    }
  }

  /// Nil if it is missing or damaged. It has the sealed files that this member's apply.key opens.
  func bundle(_ content: String) -> Bundle? {
    let bundle = bytes(content).flatMap { try? JSONDecoder().decode(Bundle.self, from: Data($0)) }
    return bundle?.sealed == nil ? bundle : bundle?.opened(applyKey: try? ApplyKeys(in: keyDirectory).secret)
  }

  /// The digests of all stored bundles.
  func contents() throws -> [String] { try Files.names(in: directory + "/bundles") }
  func remove(_ content: String) throws { try Files.remove(path(content)) }

  /// Returns the digest.
  func put(_ bundle: Bundle) throws -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = .sortedKeys
    return try put(Array(try encoder.encode(bundle)))
  }

  @discardableResult
  func put(_ bytes: [UInt8]) throws -> String {
    let content = Self.digest(bytes)
    try Files.makeDirectories(directory + "/bundles", mode: 0o700)
    try Files.replace(path(content), with: bytes, mode: 0o600)
    return content
  }

  func piece(_ index: Int, of content: String) -> Piece? {
    served.withLock { served in
      if served?.content != content { served = bytes(content).map { (content, $0) } }
      guard let all = served?.bytes, (0..<Piece.maximumCount).contains(index) else { return nil }
      let isLast = (index + 1) * Piece.byteCount >= all.count
      if isLast { served = nil }
      return Piece(
        base64: Data(all.dropFirst(index * Piece.byteCount).prefix(Piece.byteCount)).base64EncodedString(),
        isLast: isLast)
    }
  }

  func note(_ entry: Entry) throws {
    try log.withLock { log in
      log = (log.filter { $0.version.id != entry.version.id } + [entry]).suffix(Self.maximumEntryCount)
      try logFile.write(Log(entries: log), makesDirectory: true)
    }
  }

  /// Removes the bundles of refused and of old versions.
  func tidy(keeping record: ApplyRecord) {
    let needed = (entries.map(\.version) + [record.committed, record.accepted?.version].compactMap(\.self)).map(
      \.content)
    // Bundles from before the clock was set back must not pass for the newest.
    let now: Int64 = Clock.unixNanoseconds
    let loose = ((try? contents()) ?? []).filter { !needed.contains($0) }.map {
      (name: $0, age: now.distance(to: (try? FileStamp(path: path($0)))?.changedUnixNanoseconds ?? 0).magnitude)
    }
    for (rank, one) in loose.sorted(by: { $0.age < $1.age }).enumerated()
    where rank >= Self.maximumLooseCount || one.age > Self.graceNanoseconds {
      try? remove(one.name)
    }
  }

  /// For a member that leaves, or joins anew. The bundles hold the cluster's key, and no start may fall back to an earlier file.
  func clear() throws {
    try Files.makeDirectories(directory, mode: 0o700)
    for content in try contents() { try remove(content) }
    for file in [logFile.path, recordFile.path] { try Files.remove(file) }
    log.withLock { $0 = [] }
    let history = directory + "/../configurations"
    if Files.exists(history) { try Files.rename(history, to: "\(history).before-\(Clock.unixNanoseconds / 1_000_000)") }
  }
}
