// Tells a member that missed its own removal. Otherwise it would find no peer, and would take the VIPs.
//
// A member asks the others before its elector starts, and again while it cannot connect to them. The response is the signed version
// that they run. The cluster's key plays no part, because operators rotate it after a removal.

internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Settings

final class RemovalNotices: AgentPart, ChannelGuests, ClusterReading {
  private static let identity: String = "afloat-removal-1"
  /// The start of an agent whose peers are all down takes this much longer.
  private static let responseTime: TimeSpan = .milliseconds(500)
  private static let interval: Duration = .seconds(2)

  private let place: ApplyPlace
  private let driver: ApplyDriver

  init(_ place: ApplyPlace, _ driver: ApplyDriver) { (self.place, self.driver) = (place, driver) }

  var cluster: Cluster { place.cluster }

  // MARK: Responding

  func start(_ agent: any RunningAgent) { peers.link.admit(self) }
  func expects(_ address: IPAddress) -> Bool { place.former.contains(address) }
  func key(for identity: [UInt8]) -> [UInt8]? { identity.elementsEqual(Self.identity.utf8) ? driver.noticeKey : nil }

  /// The frame fits into the socket's buffer. The running file decides, since an operator may have added the member by hand.
  func welcome(_ guest: ChannelGuest) {
    let isListed = plan.cluster.members.contains { $0.address == guest.connection.address }
    let line = GuestLine(guest.connection)
    try? line.send(.standing(removedBy: isListed ? nil : place.store.entries.last?.version))
    _ = try? line.poll()
  }

  // MARK: Asking

  /// Comes before the children start.
  func refuseStartIfRemoved() async throws {
    guard let version = await removal(stopsAtFirstResponse: true) else { return }
    let kept = try await driver.worker.discardMembership(version)
    throw StartFailure(
      "\(plan.node) was removed from the cluster while it was unreachable, so it has deleted its keys "
        + "(its configuration is saved as \(kept); to add this machine again, run afloat invite --member on a member)",
      exitStatus: 2)
  }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown { [self] in
      while (try? await Task.sleep(for: Self.interval)) != nil {
        guard peers.connected.count < peers.link.peers.count, !driver.worker.hasRetired,
          let version = await removal(stopsAtFirstResponse: false)
        else { continue }
        do { try await driver.worker.retire(version) } catch {
          controls.record("warning", subject: plan.node.text, cause: "cannot leave the cluster: \(error)")
        }
      }
    }
  }

  /// A version that is newer than this member's own, and does not list it.
  private func removal(stopsAtFirstResponse: Bool) async -> Version? {
    guard let keys = try? await driver.usableKeys(), let link = plan.link, let tls = try? ChannelTLS() else {
      return nil
    }
    let (installed, connected) = (place.store.entries.last?.version, peers.connected)
    var lines = link.peers.filter { !connected.contains($0.name) }.compactMap { peer in
      try? GuestLine(
        from: link.address, to: Endpoint(address: peer.address, port: link.port), tls, identity: Self.identity,
        key: keys.noticeKey)
    }
    var deadline = Clock.monotonic + Self.responseTime
    while !lines.isEmpty, Clock.monotonic < deadline, (try? await GuestLine.pause()) != nil {
      for line in lines {
        do {
          guard try line.isEstablished(), case .standing(let version)? = try line.poll() else { continue }
          if let version, keys.verifies(version), version.follows(installed), !version.members.contains(plan.node) {
            return version
          }
          if stopsAtFirstResponse { deadline = min(deadline, Clock.monotonic + GuestLine.pollInterval * 3) }
        } catch {
          // The peer's agent is stopped, or is of a release that does not know this question.
        }
        lines.removeAll { $0 === line }
      }
    }
    return nil
  }
}
