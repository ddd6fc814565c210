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
  /// Covers one lost SYN.
  private static let confirmationTime: TimeSpan = .seconds(2)
  private static let interval: Duration = .seconds(2)

  private let place: ApplyPlace
  private let driver: ApplyDriver

  init(_ place: ApplyPlace, _ driver: ApplyDriver) { (self.place, self.driver) = (place, driver) }

  var cluster: Cluster { place.cluster }

  // MARK: Responding

  func start(_ agent: any RunningAgent) { peers.link.admit(self) }
  func expects(_ address: IPAddress) -> Bool { place.former.contains(address) }
  func key(for identity: [UInt8]) -> [UInt8]? { identity.elementsEqual(Self.identity.utf8) ? driver.noticeKey : nil }

  /// Covers a member that an operator removes by hand.
  func prepare(_ reload: inout Reload) -> PreparedReload? {
    let names = reload.configuration.cluster?.members.map(\.name) ?? []
    let dropped = plan.cluster.members.filter { !names.contains($0.name) }.map(\.address)
    guard reload.before.cluster?.apply == true, !dropped.isEmpty else { return nil }
    return PreparedReload(commit: { [place] in try? place.former.add(dropped) })
  }

  /// The frame fits into the socket's buffer. The running file decides, since an operator may have added the member by hand.
  func welcome(_ guest: ChannelGuest) {
    let isListed = plan.cluster.members.contains { $0.address == guest.connection.address }
    guard isListed || expects(guest.connection.address) else { return }
    let line = GuestLine(guest.connection)
    try? line.send(.standing(place.store.entries.last?.version, isRemoved: !isListed))
    _ = try? line.poll()
  }

  // MARK: Asking

  /// Otherwise the member may have been added again by hand, or restored from a backup. It then keeps its files.
  private func isCertain(_ removal: Version) -> Bool {
    place.store.entries.last.map { $0.version.members.contains(plan.node) && removal.follows($0.version) } ?? false
  }

  /// Comes before the children start.
  func refuseStartIfRemoved() async throws {
    guard let version = await removal() else { return }
    var advice =
      "if you have added it again, update the other members first; otherwise delete \(place.directory.file) and the keys"
    if isCertain(version), let kept = try? await driver.worker.discardMembership(version) {
      advice = "the keys in \(place.directory.root) are deleted, and the configuration is saved as \(kept)"
    }
    throw StartFailure("\(plan.node) was removed from the cluster while it was unreachable (\(advice))", exitStatus: 2)
  }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown { [self] in
      while (try? await Task.sleep(for: Self.interval)) != nil {
        guard !driver.worker.hasRetired, let version = await removal() else { continue }
        return await driver.worker.retire(version, discardsFiles: isCertain(version))
      }
    }
  }

  /// The version that has removed this member. One peer may be out of date, so all get the chance to contradict it.
  private func removal() async -> Version? {
    let (all, connected) = (plan.link?.peers ?? [], peers.connected)
    guard case let missing = all.filter({ !connected.contains($0.name) }), !missing.isEmpty,
      await ask(missing, awaitsAll: false).contains(where: \.isRemoved)
    else { return nil }
    let responses = await ask(all, awaitsAll: true)
    let listing = responses.filter { !$0.isRemoved }.map(\.version)
    return responses.filter(\.isRemoved).compactMap(\.version).first {
      !$0.members.contains(plan.node) && listing.allSatisfy($0.follows)
        && place.store.entries.last?.version.follows($0) != true
    }
  }

  private func ask(_ members: [ClusterLink.Peer], awaitsAll: Bool) async -> [(version: Version?, isRemoved: Bool)] {
    guard let keys = try? await driver.usableKeys(), let link = plan.link, let tls = try? ChannelTLS() else {
      return []
    }
    var lines = members.compactMap { peer in
      try? GuestLine(
        from: link.address, to: Endpoint(address: peer.address, port: link.port), tls, identity: Self.identity,
        key: keys.noticeKey)
    }
    var responses: [(version: Version?, isRemoved: Bool)] = []
    var deadline = Clock.monotonic + (awaitsAll ? Self.confirmationTime : Self.responseTime)
    while !lines.isEmpty, Clock.monotonic < deadline {
      guard (try? await GuestLine.pause()) != nil else { return [] }
      for line in lines {
        do {
          guard try line.isEstablished(), case .standing(let version, let isRemoved)? = try line.poll() else {
            continue
          }
          if version.map(keys.verifies) ?? true { responses.append((version, isRemoved)) }
          if !awaitsAll { deadline = min(deadline, Clock.monotonic + GuestLine.pollInterval * 5) }
        } catch {
          // The peer's agent is stopped, or is of a release that does not know this question.
        }
        lines.removeAll { $0 === line }
      }
    }
    return responses
  }
}
