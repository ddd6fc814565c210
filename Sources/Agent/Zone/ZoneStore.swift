// The register on the disk (STATE_DIR/zone.json). Writes have a queue of their own, and one write serves all changes before it.

internal import Dispatch
internal import FoundationEssentials
internal import Kernel
internal import Synchronization
internal import Zone

package final class ZoneStore: Sendable {
  private struct Document: Codable {
    var format = 1
    var register: RegisterPart
  }
  private struct State {
    var written: UInt64
    var fault: String?
    var isPlanned = false
  }

  /// As it was read at the start.
  let first: ZoneRegister
  private let path: String
  private let readFault: String?
  /// False while the path holds a file that could be neither read nor put aside.
  private let mayWrite: Bool
  private let state: Mutex<State>
  private let queue = DispatchQueue(label: "zone")

  /// A damaged file is put aside, and the register stays empty until a peer's arrives.
  init(directory: String) {
    let path = directory + "/zone.json"
    var register = ZoneRegister()
    do {
      if let bytes = try Files.readIfThere(path) {
        register.merge(try JSONDecoder().decode(Document.self, from: Data(bytes)).register)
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
    first = register
    state = Mutex(State(written: register.digest))
  }

  var warnings: [String] {
    let unwritten = state.withLock { $0.fault }.map { "the register of servers is in memory only: \($0)" }
    return [readFault, unwritten].compactMap { $0 }
  }

  /// `done` gets the cause if the disk has refused.
  func write(_ register: @escaping @Sendable () -> ZoneRegister, done: @escaping @Sendable (String?) -> Void) {
    queue.async { done(self.write(register())) }
  }

  /// For changes that nobody waits for. It tries until the disk takes them.
  func writeSoon(_ register: @escaping @Sendable () -> ZoneRegister, milliseconds: Int = 500) {
    guard !state.withLock({ exchange(&$0.isPlanned, with: true) }) else { return }
    queue.asyncAfter(deadline: .now() + .milliseconds(milliseconds)) {
      self.state.withLock { $0.isPlanned = false }
      if self.write(register()) != nil { self.writeSoon(register, milliseconds: 5_000) }
    }
  }

  private func write(_ register: ZoneRegister) -> String? {
    guard state.withLock({ $0.written != register.digest }) else { return nil }
    var fault = mayWrite ? nil : "\(path) cannot be read (repair or remove it, then restart the agent)"
    do {
      if mayWrite { try Files.replace(path, with: Array(try JSONEncoder().encode(Document(register: register.whole)))) }
    } catch { fault = "\(error)" }
    state.withLock {
      $0.fault = fault
      if fault == nil { $0.written = register.digest }
    }
    return fault
  }
}
