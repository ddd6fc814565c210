// The name under which this machine last ran as a member. It keeps that name when its host gets another one.

internal import AgentKit
internal import Kernel
internal import Primitives

struct StoredName {
  private struct Stored: Codable {
    var format: Int = 1
    var name: String
    /// A clone of the disk has none of these, and must not take the name.
    var hardwareAddresses: [UInt64]
  }

  private let file: StateFile<Stored>

  init(in stateDirectory: String) {
    file = StateFile(stateDirectory + "/name.json", onDamage: .reset, limit: 4_096, format: 1)
  }

  var name: NodeName? {
    guard let stored: Stored = try? file.read().value,
      stored.hardwareAddresses.contains(where: hardwareAddresses.contains)
    else { return nil }
    return NodeName(stored.name)
  }

  private var hardwareAddresses: [UInt64] {
    Array(((try? NetlinkConnection().links()) ?? []).map(\.hardwareAddress).filter { $0 != 0 }.prefix(16))
  }

  /// After a failure, the status warns once the host's name has changed.
  func store(_ node: NodeName) {
    if name != node { try? file.write(Stored(name: node.text, hardwareAddresses: hardwareAddresses)) }
  }
}
