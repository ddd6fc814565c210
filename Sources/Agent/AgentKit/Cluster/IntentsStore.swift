// The intents of this node: in memory for readers, and on the disk (STATE_DIR/intents) before a write is acknowledged. A disk that
// takes nothing does not keep an operator from emptying the node: what was asked for is in force in memory, and is written later.

package import Intents
internal import Kernel
internal import Synchronization

package final class IntentsStore: Sendable {
  private struct Current {
    var intents = Intents()
    var warning: String?
    /// Set while what is on the disk must not be overwritten.
    var refusal: String?
    /// Why the disk has an older document.
    var unwritten: String?
  }

  private let file: StateFile<Intents>
  private let current: Mutex<Current>
  /// Held while a write is on its way to the disk, so that readers never wait for it.
  private let writing = Mutex(())

  /// Reads what is there. A damaged file is never guessed at: it is renamed to `intents.damaged`, `warning` says so, and the
  /// document starts empty until a peer's arrives.
  package init(directory: String) {
    file = StateFile(
      directory + "/intents", onDamage: .setAside(alsoIfUnreadable: true), limit: Intents.maximumTextByteCount
    ) {
      guard let text = String(validating: $0, as: UTF8.self) else { throw IntentsFault.damaged(why: "it is not UTF-8") }
      return try Intents(text: text)
    } encode: {
      Array($0.text.utf8)
    }
    var first = Current()
    do {
      let (intents, damage) = try file.read()
      first.intents = intents ?? Intents()
      first.warning = damage.map { [file] in
        "cannot read the saved drains and overrides (\($0.detail)); file moved to \(file.asidePath), waiting to restore them from another member"
      }
    } catch {
      first.warning =
        "cannot read the saved drains and overrides (\(error.detail)) or rename the file (\(error.renameError?.description ?? ""))"
      first.refusal = "\(file.path) cannot be read (\(error.detail)): repair or remove it, then restart the agent"
    }
    current = Mutex(first)
  }

  package var path: String { file.path }
  package var intents: Intents { current.withLock { $0.intents } }

  /// For `status`; nil when all is well.
  package var warning: String? { current.withLock { $0.warning } }

  /// Why what is in memory is not on the disk; nil when it is.
  package var unwritten: String? { current.withLock { $0.unwritten } }

  /// Changes the document, on the disk first, and returns it; if the disk refuses, in memory only, and `unwritten` says why.
  /// Waits for the disk: not for a thread that must not block. Throws `IntentsFault` if the change is none; then nothing has
  /// changed.
  @discardableResult
  package func update(_ change: (inout Intents) throws -> Void) throws -> Intents {
    try writing.withLock { _ in
      let (before, refusal) = current.withLock { ($0.intents, $0.refusal) }
      var after = before
      try change(&after)
      if after == before { return before }
      if let refusal { throw IntentsFault.damaged(why: refusal) }
      guard after.text.utf8.count <= Intents.maximumTextByteCount else {
        throw IntentsFault.damaged(why: "the file would be longer than \(Intents.maximumTextByteCount) bytes")
      }
      let fault = write(after)
      current.withLock {
        $0.intents = after
        $0.unwritten = fault
      }
      return after
    }
  }

  /// Writes what the disk has not taken. False if there is nothing, or the disk still refuses.
  package func writeAgain() -> Bool {
    writing.withLock { _ in
      let (intents, before) = current.withLock { ($0.intents, $0.unwritten) }
      guard before != nil else { return false }
      let fault = write(intents)
      current.withLock { $0.unwritten = fault }
      return fault == nil
    }
  }

  /// Why not; nil if it is on the disk.
  private func write(_ intents: Intents) -> String? {
    do throws(SystemError) {
      try file.write(intents)
      return nil
    } catch { return "\(error)" }
  }
}
