// The steps of one apply ask some thirty times about the same two or three configuration files, which may have a megabyte each.
// So each text is parsed once, and kept while it is in use.

internal import Kernel
internal import Primitives
internal import Settings
internal import Synchronization

final class ParsedTexts: Sendable {
  private struct Entry {
    let bytes: [UInt8]
    let configuration: Configuration
    var named: Configuration.NamedFiles?
    var usedAt: Instant
  }

  /// A further text replaces the one that was used least recently.
  private static let maximumCount: Int = 3
  private static let lifetime: TimeSpan = .seconds(10)

  private let file: String
  /// The most recently used one is last.
  private let entries: Mutex<[Entry]> = Mutex([])

  init(file: String) { self.file = file }

  func configuration(_ bytes: [UInt8]) throws(SettingsError) -> Configuration { try entry(bytes).configuration }

  func namedFiles(_ bytes: [UInt8]) throws(SettingsError) -> Configuration.NamedFiles {
    var entry: Entry = try entry(bytes)
    if let named: Configuration.NamedFiles = entry.named { return named }
    let named: Configuration.NamedFiles = entry.configuration.namedFiles(in: bytes, file: file)
    entry.named = named
    keep(entry)
    return named
  }

  func dropUnused(now: Instant) { entries.withLock { $0.removeAll { now - $0.usedAt >= Self.lifetime } } }

  /// It parses outside the lock, which the agent's steps take too.
  private func entry(_ bytes: [UInt8]) throws(SettingsError) -> Entry {
    if let known: Entry = entries.withLock({ $0.first { $0.bytes == bytes } }) { return keep(known) }
    return keep(Entry(bytes: bytes, configuration: try Configuration.parse(bytes, file: file), usedAt: Clock.monotonic))
  }

  @discardableResult
  private func keep(_ entry: Entry) -> Entry {
    var used: Entry = entry
    used.usedAt = Clock.monotonic
    entries.withLock { [used] all in all = (all.filter { $0.bytes != used.bytes } + [used]).suffix(Self.maximumCount) }
    return used
  }
}
