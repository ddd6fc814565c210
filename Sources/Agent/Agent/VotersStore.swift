// This node as a voter (STATE_DIR/voters): what it has promised and accepted about whose votes count, and the longest lease that it
// may have granted. Every change is on the disk before anybody hears of it. The file is a map in JSON; a later version may add to
// it, and a reader keeps to the names that it knows.

internal import FoundationEssentials
internal import Kernel
internal import Primitives
internal import Quorum
internal import Synchronization

struct VotersState: Codable, Equatable {
  /// Random; a folder that was wiped is another voter.
  var folder: UInt64
  var longestLease = TimeSpan.zero
  var acceptor = DocumentAcceptor()

  enum CodingKeys: String, CodingKey {
    case folder, acceptor
    case longestLease = "longest_lease"
  }
}

final class VotersStore: Sendable {
  static let maximumByteCount = 1 << 20

  let path: String
  private let current: Mutex<VotersState>
  /// A warning about the start, for the operator; nil when all is well.
  let warning: String?

  /// Reads what is there. What cannot be read may have held promises: it is put aside, and this node is a new voter.
  /// Throws where the folder cannot be written: such a node cannot vote.
  init(directory: String) throws(SystemError) {
    path = directory + "/voters"
    var warning: String?
    var known: VotersState?
    if let bytes = try Files.readIfThere(path, limit: Self.maximumByteCount) {
      do { known = try JSONDecoder().decode(VotersState.self, from: Data(bytes)) } catch {
        let aside = path + ".damaged"
        try Files.rename(path, to: aside)
        warning =
          "this node's vote could not be read; kept as \(aside), the node votes anew when the others have agreed"
      }
    }
    let state = known ?? VotersState(folder: .random(in: 1 ... .max))
    if known == nil { try Self.write(state, to: path) }
    current = Mutex(state)
    self.warning = warning
  }

  var state: VotersState { current.withLock { $0 } }

  /// Changes the state, on the disk first. Call from one thread only. Throws, and changes nothing, where the disk refuses.
  func update(_ change: (inout VotersState) -> Void) throws(SystemError) {
    let before = state
    var after = before
    change(&after)
    guard after != before else { return }
    try Self.write(after, to: path)
    current.withLock { $0 = after }
  }

  private static func write(_ state: VotersState, to path: String) throws(SystemError) {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
    guard let data = try? encoder.encode(state) else { preconditionFailure("a plain value is encoded") }
    try Files.replace(path, with: Array(data) + [UInt8(ascii: "\n")], mode: 0o600)
  }
}
