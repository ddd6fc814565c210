// This node's votes about one service (STATE_DIR/services/NAME): the newest term that it has sealed, and the record of the last
// leader. Every change is on the disk before anybody hears of it.

internal import AgentKit
internal import FoundationEssentials
internal import Kernel
internal import Services

final class ServiceStore {
  static let maximumByteCount = 1 << 20

  private let file: StateFile<RecordVoter>
  /// The state on the disk.
  private(set) var stored: RecordVoter

  /// Throws where the folder cannot be made, and where what is there cannot be read: it may hold promises.
  init(directory: String, service: String) throws {
    try Files.makeDirectories(directory + "/services", mode: 0o700)
    file = StateFile(directory + "/services/" + service, onDamage: .refuse, limit: Self.maximumByteCount)
    do { stored = try file.read().value ?? RecordVoter() } catch {
      if let cause = error.systemError { throw cause }
      throw ServiceStoreFault(path: file.path)
    }
  }

  /// Votes for retiring the records of services that left the configuration while no agent ran.
  static func noteRemovals(in directory: String, keeping configured: [String]) -> [any Error] {
    let stored = ((try? Files.names(in: directory + "/services")) ?? []).filter { !$0.hasSuffix(".new") }
    return stored.filter { !configured.contains($0) }.compactMap { name in
      do {
        let store = try ServiceStore(directory: directory, service: name)
        var voter = store.stored
        voter.noteRemoval()
        try store.write(voter)
        return nil
      } catch { return error }
    }
  }

  /// Throws, and the disk has what it had, where it refuses.
  func write(_ voter: RecordVoter) throws {
    guard voter != stored else { return }
    // Somebody may have emptied the state directory, and the promises are still in memory.
    try file.write(voter, makesDirectory: true)
    stored = voter
  }
}

struct ServiceStoreFault: Error, CustomStringConvertible {
  var path: String
  var description: String {
    "\(path) is damaged, so this node's earlier votes are unknown: move the state directory away, "
      + "and the node rejoins as a new voter"
  }
}
