// The register on the disk (STATE_DIR/zone.json). Writes have a queue of their own, and one write serves all changes before it.

internal import Dispatch
internal import FoundationEssentials
internal import Kernel
internal import Synchronization
internal import Zone

package final class ZoneStore: Sendable {
  struct Content: Sendable {
    var register = ZoneRegister()
    /// This member's own verdict, so that its restart sends no client to servers that are long dead.
    var out: Set<Serial> = []
  }

  private struct Document: Codable {
    var format = 1
    var register: RegisterPart
    var out: [Serial]?
  }
  private struct State {
    var written: (digest: UInt64, out: Set<Serial>)
    var waiting: [@Sendable (String?) -> Void] = []
    var fault: String?
    var isPlanned = false
  }

  /// As it was read at the start.
  let first: Content
  private let path: String
  private let readFault: String?
  /// False while the path holds a file that could be neither read nor put aside.
  private let mayWrite: Bool
  private let state: Mutex<State>
  private let queue = DispatchQueue(label: "zone")

  /// A damaged file is put aside, and the register stays empty until a peer's arrives.
  init(directory: String) {
    let path = directory + "/zone.json"
    var content = Content()
    do {
      if let bytes = try Files.readIfThere(path) {
        let document = try JSONDecoder().decode(Document.self, from: Data(bytes))
        content.register.merge(document.register)
        content.out = Set(document.out ?? [])
      }
      (readFault, mayWrite) = (nil, true)
    } catch {
      let isAside = (try? Files.rename(path, to: path + ".damaged")) != nil
      mayWrite = isAside
      readFault =
        "the register of servers could not be read (\((error as? SystemError)?.description ?? "it is damaged")); it is kept as "
        + "\(path)\(isAside ? ".damaged" : ""), and this member takes the register of the others"
    }
    self.path = path
    first = content
    state = Mutex(State(written: (content.register.digest, content.out)))
  }

  var warnings: [String] {
    let unwritten = state.withLock { $0.fault }.map { "the register of servers is in memory only: \($0)" }
    return [readFault, unwritten].compactMap { $0 }
  }

  /// `done` gets the cause if the disk has refused.
  func write(_ content: @escaping @Sendable () -> Content, done: @escaping @Sendable (String?) -> Void) {
    state.withLock { $0.waiting.append(done) }
    queue.async {
      let waiting = self.state.withLock { exchange(&$0.waiting, with: []) }
      guard !waiting.isEmpty else { return }
      let fault = self.write(content())
      for done in waiting { done(fault) }
    }
  }

  /// For changes that nobody waits for. It tries until the disk takes them.
  func writeSoon(_ content: @escaping @Sendable () -> Content, milliseconds: Int = 500) {
    guard !state.withLock({ exchange(&$0.isPlanned, with: true) }) else { return }
    queue.asyncAfter(deadline: .now() + .milliseconds(milliseconds)) {
      self.state.withLock { $0.isPlanned = false }
      if self.write(content()) != nil { self.writeSoon(content, milliseconds: 5_000) }
    }
  }

  private func write(_ content: Content) -> String? {
    let mark = (content.register.digest, content.out)
    guard state.withLock({ $0.written != mark }) else { return nil }
    var fault = mayWrite ? nil : "\(path) cannot be read (repair or remove it, then restart the agent)"
    do {
      let document = Document(register: content.register.whole, out: content.out.sorted())
      if mayWrite { try Files.replace(path, with: Array(try JSONEncoder().encode(document))) }
    } catch { fault = "\(error)" }
    state.withLock {
      $0.fault = fault
      if fault == nil { $0.written = mark }
    }
    return fault
  }
}
