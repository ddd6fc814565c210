// This node's votes about one service (STATE_DIR/services/NAME): the newest term that it has sealed, and the record of the last
// leader. Every change is on the disk before anybody hears of it.

internal import FoundationEssentials
internal import Kernel
internal import Services

final class ServiceStore {
  static let maximumByteCount = 1 << 20

  let path: String
  /// The state on the disk.
  private(set) var stored: RecordVoter
  /// A warning about the start, for the operator; nil when all is well.
  private(set) var warning: String?

  /// Throws where the folder cannot be made, and where what is there cannot be read: it may hold promises.
  init(directory: String, service: String) throws {
    try Files.makeDirectories(directory + "/services", mode: 0o700)
    path = directory + "/services/" + service
    guard let bytes = try Files.readIfThere(path, limit: Self.maximumByteCount) else {
      stored = RecordVoter()
      return
    }
    do { stored = try JSONDecoder().decode(RecordVoter.self, from: Data(bytes)) } catch {
      throw ServiceStoreFault(path: path)
    }
  }

  /// Throws, and the disk has what it had, where it refuses.
  func write(_ voter: RecordVoter) throws {
    guard voter != stored else { return }
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    // Somebody may have emptied the state directory, and the promises are still in memory.
    try Files.makeDirectories(String(path[..<(path.lastIndex(of: "/") ?? path.endIndex)]), mode: 0o700)
    try Files.replace(path, with: Array(try encoder.encode(voter)) + [UInt8(ascii: "\n")], mode: 0o600)
    stored = voter
  }
}

struct ServiceStoreFault: Error, CustomStringConvertible {
  var path: String
  var description: String {
    "\(path) is damaged, and may hold a promise of this node: remove the state folder, which makes this node a new voter"
  }
}
