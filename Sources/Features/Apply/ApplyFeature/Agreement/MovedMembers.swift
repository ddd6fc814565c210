// A member keeps its old address until its agent restarts, and the others hang up on that address when they load the change.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Intents
internal import Kernel
internal import Primitives
internal import Settings

struct MovedMembers {
  /// After this time the version is installed without the confirmation.
  private static let timeout = TimeSpan.seconds(8)

  private let place: ApplyPlace
  private let names: [NodeName]

  init(in after: Configuration?, _ place: ApplyPlace) {
    let next = after?.cluster?.members ?? []
    self.place = place
    names = place.plan.cluster.members.filter { old in
      next.contains { $0.name == old.name && $0.address != old.address }
    }.map(\.name)
  }

  var risks: [Risk] {
    names.filter(hasSteeredClients).map {
      Risk(
        .sharesReset, "\($0) is not drained, so the change of its address resets its connections at shared VIPs",
        remedy: "run afloat drain \($0) first")
    }
  }

  /// A member that has lost its old address rejoins by itself; see `AddressWatch`.
  var warnings: [String] {
    names.filter(place.reachable.union([place.plan.node]).contains).map {
      "the address of \($0) changes, so commands do not reach it until you restart its agent"
    }
  }

  /// An unreachable member cannot be drained, and its new address may be the repair.
  private func hasSteeredClients(_ name: NodeName) -> Bool {
    let (cluster, reports) = (place.plan.cluster, place.freshReports)
    let voters = cluster.members.filter { $0.role == .voter }.map(\.name)
    guard cluster.vips.contains(where: \.servers.areSteered), voters.contains(name), let report = reports[name],
      voters.contains(where: { $0 != name && reports[$0] != nil })
    else { return false }
    return place.intents.drain(of: name) == nil || !report.draining.contains(name) || report.clientConnections > 0
      || report.vipsHeld?.isEmpty == false || report.vipsRouted?.isEmpty == false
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
