// The file `blocks` in the state directory. Changes are appended, and the file is rewritten once most of its lines are outdated.

internal import AgentKit
internal import Blocks
internal import Kernel
internal import Synchronization

final class BlockStore: Sendable {
  private struct State {
    var unsaved: [Block] = []
    /// Nil while the next write has to replace the file. After a start or an error, its last line may be cut short.
    var lineCount: Int?
    var damage: String?
  }

  /// Outdated lines that the file may have besides one for each entry.
  private static let spareLineCount: Int = 1_000
  /// With more changes waiting for a hung disk, the next write replaces the file instead.
  private static let largestUnsavedCount: Int = 10_000
  private static let largestByteCount: Int = 64 << 20

  private let file: StateFile<BlockJournal>
  private let disk: DiskQueue = DiskQueue(label: "blocks")
  private let state: Mutex<State> = Mutex(State())

  init(directory: String) {
    file = StateFile(
      directory + "/blocks", onDamage: .setAside(alsoIfUnreadable: true), limit: Self.largestByteCount,
      decode: { try BlockJournal(bytes: $0) }, encode: { $0.bytes })
  }

  var isBehind: Bool { disk.fault != nil }

  var warning: String? {
    disk.fault.map { "cannot save the blocks: \($0) (the agent keeps retrying)" } ?? state.withLock { $0.damage }
  }

  func read() -> [Block] {
    var (blocks, damage): ([Block], String?) = ([], nil)
    do {
      let (journal, error) = try file.read()
      blocks = journal?.blocks ?? []
      damage = error.map { "\($0.detail); file moved to \(file.asidePath)" }
      if let count: Int = journal?.damagedCount, count > 0 { damage = "\(file.path) has \(count) damaged lines" }
    } catch { damage = error.detail }
    state.withLock {
      $0.damage = damage.map { "cannot read all saved blocks (\($0)); other members restore theirs" }
    }
    return blocks
  }

  /// Saves the changes, which `list` has already. Returns the cause of a failure.
  func save(_ changes: [Block], of list: @escaping @Sendable () -> BlockList) async -> String? {
    state.withLock {
      $0.unsaved += changes
      if $0.unsaved.count > Self.largestUnsavedCount { ($0.unsaved, $0.lineCount) = ([], nil) }
    }
    return await disk.write { [self] in
      // The count is 0 during the write, so that an overflow in this time shows.
      let (changes, before): ([Block], Int?) = state.withLock {
        (exchange(&$0.unsaved, with: []), exchange(&$0.lineCount, with: 0))
      }
      do throws(SystemError) {
        let count: Int = try write(changes, after: before, of: list)
        state.withLock { ($0.lineCount, $0.damage) = ($0.lineCount.map { _ in count }, nil) }
        return nil
      } catch {
        state.withLock { $0.lineCount = nil }
        return "\(error)"
      }
    }
  }

  /// Returns the file's number of entries.
  private func write(_ changes: [Block], after lineCount: Int?, of list: () -> BlockList) throws(SystemError) -> Int {
    let entryCount: Int = list().entryCount
    guard let lineCount, lineCount <= 2 * entryCount + Self.spareLineCount, Files.exists(file.path)
    else {
      let entries: [Block] = list().entries
      try file.write(BlockJournal(entries))
      return entries.count
    }
    if changes.isEmpty { return lineCount }
    let descriptor: FileDescriptor = try Files.openToAppend(file.path, mode: 0o600)
    try descriptor.writeAll(Array(changes.lines.utf8))
    try descriptor.synchronize()
    return lineCount + changes.count
  }
}
