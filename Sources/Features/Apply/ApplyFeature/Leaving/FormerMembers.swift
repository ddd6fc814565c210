// The addresses of removed members. They may still connect to this member, in order to learn of their removal.

internal import AgentKit
internal import Primitives
internal import Synchronization

final class FormerMembers: Sendable {
  private struct Stored: Codable {
    var format: Int = 1
    /// Oldest first.
    var addresses: [IPAddress]
  }

  /// A further address replaces the oldest.
  private static let maximumCount: Int = 256

  private let file: StateFile<Stored>
  private let addresses: Mutex<[IPAddress]>

  init(stateDirectory: String) {
    file = StateFile(stateDirectory + "/apply/former.json", onDamage: .reset, format: 1)
    addresses = Mutex((try? file.read().value)?.addresses ?? [])
  }

  var all: [IPAddress] { addresses.withLock { $0 } }
  func contains(_ address: IPAddress) -> Bool { addresses.withLock { $0.contains(address) } }

  func add(_ new: [IPAddress], dropping old: [IPAddress] = []) throws {
    guard !new.isEmpty || old.contains(where: contains) else { return }
    let all = addresses.withLock { all in
      all = (all.filter { !new.contains($0) && !old.contains($0) } + new).suffix(Self.maximumCount)
      return all
    }
    try file.write(Stored(addresses: all), makesDirectory: true)
  }
}
