// The register on the disk (STATE_DIR/zone.json). Writes have a queue of their own, and one write serves all changes before it.

internal import AgentKit
internal import FoundationEssentials
internal import Kernel
internal import Synchronization
internal import Zone

final class ZoneStore: Sendable {
  struct Content: Sendable {
    var register = ZoneRegister()
    var verdicts: Roster.Verdicts = Roster.Verdicts()
  }

  private struct Document: Codable {
    var format = 1
    var register: RegisterPart
    var out: [Serial]?
    var lost: [Serial]?
  }
  private struct State {
    var written: (digest: UInt64, verdicts: Roster.Verdicts)
    var isPlanned = false
  }

  /// As it was read at the start.
  let first: Content
  private let file: StateFile<Document>
  private let readFault: String?
  /// False while the path holds a file that could be neither read nor put aside.
  private let mayWrite: Bool
  private let state: Mutex<State>
  private let disk: DiskQueue = DiskQueue(label: "zone")

  /// A damaged file is put aside, and the register stays empty until a peer's arrives.
  init(directory: String) {
    let file = StateFile<Document>(directory + "/zone.json", onDamage: .setAside(alsoIfUnreadable: true))
    var content = Content()
    var damage: StateFileError?
    do {
      let document: Document?
      (document, damage) = try file.read()
      if let document {
        content.register.merge(document.register)
        content.verdicts = Roster.Verdicts(out: Set(document.out ?? []), lost: Set(document.lost ?? []))
      }
    } catch { damage = error }
    mayWrite = damage?.renameError == nil
    readFault = damage.map {
      "the server registry could not be read (\($0)); the file is kept as "
        + "\($0.renameError == nil ? file.asidePath : file.path), and this member restores the registry from the other members"
    }
    self.file = file
    first = content
    state = Mutex(State(written: (content.register.digest, content.verdicts)))
  }

  var warnings: [String] {
    let unwritten = disk.fault.map {
      "the server registry could not be saved, and is in memory only: \($0)"
    }
    return [readFault, unwritten].compactMap { $0 }
  }

  /// Returns the cause if the disk refuses or hangs.
  func write(wait: DiskQueue.Wait = .brief, _ content: @escaping @Sendable () -> Content) async -> String? {
    await disk.write(wait: wait) { self.store(content()) }
  }

  /// For changes that nobody waits for. It tries until the disk takes them.
  func writeSoon(_ content: @escaping @Sendable () -> Content, milliseconds: Int = 500) {
    guard !state.withLock({ exchange(&$0.isPlanned, with: true) }) else { return }
    Task {
      try await Task.sleep(for: .milliseconds(milliseconds))
      state.withLock { $0.isPlanned = false }
      if await write(content) != nil { writeSoon(content, milliseconds: 5_000) }
    }
  }

  private func store(_ content: Content) -> String? {
    let mark = (content.register.digest, content.verdicts)
    guard state.withLock({ $0.written != mark }) else { return nil }
    var fault = mayWrite ? nil : "\(file.path) cannot be read (repair or remove it, then restart the agent)"
    do {
      let document = Document(
        register: content.register.whole, out: content.verdicts.out.sorted(), lost: content.verdicts.lost.sorted())
      if mayWrite { try file.write(document) }
    } catch { fault = "\(error)" }
    if fault == nil { state.withLock { $0.written = mark } }
    return fault
  }
}
