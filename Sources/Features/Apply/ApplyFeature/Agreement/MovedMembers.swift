// A member keeps its old address until its agent restarts, and the others hang up on that address when they load the change.

internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct MovedMembers {
  /// After this time the version is installed without the confirmation, which an older release never sends.
  private static let timeout = TimeSpan.seconds(8)

  private let place: ApplyPlace
  private let names: [NodeName]

  init(in bundle: Bundle, _ place: ApplyPlace) {
    let next = (try? Configuration.parse(bundle.main.bytes, file: place.directory.file))?.cluster?.members ?? []
    self.place = place
    names = place.plan.cluster.members.filter { old in
      next.contains { $0.name == old.name && $0.address != old.address }
    }.map(\.name)
  }

  var warnings: [String] {
    names.map { "the address of \($0) changes, so commands do not reach it until you restart its agent" }
  }

  func waitUntilSaved(_ version: Version) async throws {
    guard !names.contains(place.plan.node) else { return }
    let deadline = Clock.monotonic + Self.timeout
    for peer in names {
      while place.reachable.contains(peer), Clock.monotonic < deadline {
        let response = await place.peers.request(ApplyDriver.Command.installedVersion, of: peer, timeout: .seconds(2))
        if response?.decoded(as: [String].self) == [version.id] { break }
        try await Task.sleep(for: .milliseconds(100))
      }
    }
  }
}
