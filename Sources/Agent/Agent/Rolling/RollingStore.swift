// The last rolling run in the state folder. Only root may read the file, since it holds the caller's environment until the run is over.

internal import API
internal import Dispatch
internal import FoundationEssentials
internal import Kernel
internal import Zone

struct StoredRolling: Codable, Equatable, Sendable {
  static let presentFormat = 1
  static let authorPrefix = "rolling-"

  var format = presentFormat
  var id: String
  var action: String
  var by: String
  var startedUnixNanoseconds: Int64
  /// Nil for reboots, and once the run is over.
  var command: RollingProgram?
  var record: RollingRecord

  /// The run knows its own drains by this author.
  var author: String { Self.authorPrefix + id }
}

struct RollingStore: Sendable {
  private struct Head: Decodable { var format: Int }

  let path: String
  private let disk = DispatchQueue(label: "rolling")

  init(directory: String) { path = directory + "/rolling.json" }

  func read() throws -> StoredRolling? {
    guard let bytes = try Files.readIfThere(path) else { return nil }
    if let head = try? JSONDecoder().decode(Head.self, from: Data(bytes)), head.format != StoredRolling.presentFormat {
      throw Refusal(409, "this version does not know its format \(head.format)")
    }
    guard let stored = try? JSONDecoder().decode(StoredRolling.self, from: Data(bytes)) else {
      throw Refusal(409, "it is damaged")
    }
    return stored
  }

  /// Writes happen in the order of the calls. `done` gets the cause of a failure.
  func write(_ stored: StoredRolling, done: @escaping @Sendable (String?) -> Void) {
    disk.async {
      do {
        try Files.replace(path, with: Array(JSONEncoder().encode(stored)), mode: 0o600)
        done(nil)
      } catch { done("the run could not be recorded: \(error) (make room in the state directory)") }
    }
  }
}
