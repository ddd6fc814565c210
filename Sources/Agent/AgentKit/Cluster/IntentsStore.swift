// The intents of this node, in memory and on the disk (STATE_DIR/intents). A change is in force before it is written, so a disk that
// is full or hangs does not keep an operator from emptying the node.

package import Intents
internal import Kernel
internal import Synchronization

package final class IntentsStore: Sendable {
  private struct Current {
    var intents = Intents()
    var warning: String?
    /// Set while what is on the disk must not be overwritten.
    var refusal: String?
    var isSaved: Bool = true
  }

  private let file: StateFile<Intents>
  private let current: Mutex<Current>
  private let disk: DiskQueue = DiskQueue(label: "intents")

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

  /// The reason why the disk has an older document; nil if it has not.
  package var unwritten: String? { disk.fault }

  /// Changes the document in memory, and returns it. After an error nothing has changed.
  @discardableResult
  package func update(_ change: (inout Intents) throws -> Void) throws -> Intents {
    try current.withLock { current in
      var after = current.intents
      try change(&after)
      if after == current.intents { return after }
      if let refusal = current.refusal { throw IntentsFault.damaged(why: refusal) }
      guard after.text.utf8.count <= Intents.maximumTextByteCount else {
        throw IntentsFault.damaged(why: "the file would be longer than \(Intents.maximumTextByteCount) bytes")
      }
      (current.intents, current.isSaved) = (after, false)
      return after
    }
  }

  /// Returns once the document is on the disk, or with the reason why it is not.
  @discardableResult
  package func save(wait: DiskQueue.Wait = .brief) async -> String? {
    guard !current.withLock({ $0.isSaved }) else { return nil }
    return await disk.write(wait: wait) { [self] in
      guard let intents: Intents = current.withLock({ $0.isSaved ? nil : $0.intents }) else { return nil }
      do throws(SystemError) { try file.write(intents) } catch { return "\(error)" }
      current.withLock { $0.isSaved = $0.intents == intents }
      return nil
    }
  }
}
