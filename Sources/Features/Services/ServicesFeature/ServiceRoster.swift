// The services that this member takes part in: those of its configuration, and removed ones that have not ended yet.
// STATE_DIR/running-services.json has both, so a removed service also outlasts a restart with the new configuration.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

final class ServiceRoster: Sendable {
  struct Lists: Codable, Equatable {
    var configured: [ServiceConfiguration] = []
    var ending: [ServiceConfiguration] = []

    var all: [ServiceConfiguration] { configured + ending }

    /// The elector has room for only so many services. The oldest removals give way.
    func changed(to next: [ServiceConfiguration]) -> Lists {
      let removed: [ServiceConfiguration] = all.filter { old in !next.contains { $0.name == old.name } }
      return Lists(configured: next, ending: Array(removed.prefix(max(0, ServiceConfiguration.limit - next.count))))
    }
  }

  /// As the previous agent has left them.
  let previous: Lists
  private let file: StateFile<Lists>
  private let current: Mutex<Lists>
  private let stored: Mutex<Lists>

  /// Writes nothing yet.
  init(directory: String, configured: [ServiceConfiguration]) {
    file = StateFile(directory + "/running-services.json", onDamage: .reset)
    previous = (try? file.read().value) ?? Lists()
    current = Mutex(previous.changed(to: configured))
    stored = Mutex(previous)
  }

  var lists: Lists { current.withLock { $0 } }

  /// `apply` gets the results in the order of the changes.
  func update(configured: [ServiceConfiguration]? = nil, ended: [String] = [], apply: (Lists) -> Void) {
    current.withLock { lists in
      lists.ending.removeAll { ended.contains($0.name) }
      lists = lists.changed(to: configured ?? lists.configured)
      apply(lists)
    }
  }

  /// Blocks if the lists have changed.
  func store() throws {
    try stored.withLock { stored in
      guard case let next = lists, next != stored else { return }
      try file.write(next, makesDirectory: true)
      stored = next
    }
  }
}
