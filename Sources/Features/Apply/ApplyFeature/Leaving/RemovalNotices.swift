// Tells a member that missed its own removal. Otherwise it would find no peer, and would take the VIPs.
//
// A member asks the others before its elector starts, and again while it cannot connect to them. The response is the signed version
// that they run. The cluster's key plays no part, because operators rotate it after a removal.
//
// All peers that a removed member knows may have been replaced. So a holder whose VIP another machine claims calls the addresses of
// removed members, and a holder that gets such a call asks the caller too.

internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization
internal import TLS

final class RemovalNotices: AgentPart, ChannelGuests, ClusterReading {
  private typealias Response = (version: Version?, isRemoved: Bool)

  private static let identity: String = "afloat-removal-1"
  /// The start of an agent whose peers are all down takes this much longer.
  private static let responseTime: TimeSpan = .milliseconds(500)
  /// Covers one lost SYN.
  private static let confirmationTime: TimeSpan = .seconds(2)
  private static let interval: Duration = .seconds(2)
  /// Members that were removed earlier get no call, and further callers must call again.
  private static let maximumCallCount: Int = 32

  private let place: ApplyPlace
  private let driver: ApplyDriver
  /// Machines outside this member's file that have called since it last asked.
  private let callers = Mutex<Set<IPAddress>>([])

  init(_ place: ApplyPlace, _ driver: ApplyDriver) { (self.place, self.driver) = (place, driver) }

  var cluster: Cluster { place.cluster }
  private var seesSecondHolder: Bool { place.controls.view.elector?.vips.contains { $0.claimedBy != nil } ?? false }
  private func lists(_ address: IPAddress) -> Bool { plan.cluster.members.contains { $0.address == address } }

  // MARK: Responding

  func start(_ agent: any RunningAgent) { peers.link.admit(self) }
  func expects(_ address: IPAddress) -> Bool {
    place.former.contains(address) || driver.noticeKey != nil && seesSecondHolder
  }
  func key(for identity: [UInt8]) -> [UInt8]? { identity.elementsEqual(Self.identity.utf8) ? driver.noticeKey : nil }

  /// Covers a member that an operator removes by hand.
  func prepare(_ reload: inout Reload) -> PreparedReload? {
    let names = reload.configuration.cluster?.members.map(\.name) ?? []
    let dropped = plan.cluster.members.filter { !names.contains($0.name) }.map(\.address)
    // A member at a once removed address may move on from it, which is no removal.
    let current = reload.configuration.cluster?.members.map(\.address) ?? []
    let vacated = plan.cluster.members.filter { names.contains($0.name) && !current.contains($0.address) }.map(
      \.address)
    guard reload.before.cluster?.apply == true, !dropped.isEmpty || !vacated.isEmpty else { return nil }
    return PreparedReload(commit: { [place] in try? place.former.add(dropped, dropping: vacated) })
  }

  /// The frame fits into the socket's buffer. The running file decides, since an operator may have added the member by hand.
  func welcome(_ guest: ChannelGuest) {
    let address = guest.connection.address
    let isListed = lists(address)
    if !isListed, seesSecondHolder { callers.withLock { if $0.count < Self.maximumCallCount { $0.insert(address) } } }
    guard isListed || place.former.contains(address) else { return }
    let line = GuestLine(guest.connection)
    try? line.send(.standing(place.store.entries.last?.version, isRemoved: !isListed))
    _ = try? line.poll()
  }

  // MARK: Asking

  /// Otherwise the member may have been added again by hand, given another address, or restored from a backup. It keeps its files.
  private func isCertain(_ removal: Version) -> Bool {
    guard !removal.members.contains(plan.node) else { return false }
    return place.store.entries.last.map { $0.version.members.contains(plan.node) && removal.follows($0.version) }
      ?? false
  }

  /// Comes before the children start.
  func refuseStartIfRemoved() async throws {
    guard let version = await removal() else { return }
    var advice =
      "if you have added it again, update the other members first; otherwise delete \(place.directory.file) and the keys"
    if version.members.contains(plan.node) {
      advice = "its name now belongs to another address; delete \(place.directory.file) and the keys on this machine"
    } else if isCertain(version), let kept = try? await driver.worker.discardMembership(version) {
      advice = "the keys in \(place.directory.root) are deleted, and the configuration is saved as \(kept)"
    }
    throw StartFailure("\(plan.node) was removed from the cluster while it was unreachable (\(advice))", exitStatus: 2)
  }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown { [self] in
      while (try? await Task.sleep(untilPollEvery: Self.interval)) != nil {
        guard !driver.worker.hasRetired else { continue }
        if let version = await removal() {
          return await driver.worker.retire(version, discardsFiles: isCertain(version))
        }
        guard seesSecondHolder else { continue }
        _ = await ask(place.former.all.filter { !lists($0) }.suffix(Self.maximumCallCount), awaitsAll: true)
      }
    }
  }

  /// The version that has removed this member. One peer may be out of date, so all get the chance to contradict it.
  private func removal() async -> Version? {
    let (all, connected) = (plan.link?.peers ?? [], peers.connected)
    let missing = all.filter { !connected.contains($0.name) }.map(\.address)
    let proofs = await proofsOfCallers()
    if proofs.isEmpty, await !ask(missing, awaitsAll: false).contains(where: \.isRemoved) { return nil }
    let responses = await ask(all.map(\.address), awaitsAll: true) + proofs
    let listing = responses.filter { !$0.isRemoved }.map(\.version)
    let own = place.store.entries.last?.version
    return responses.filter(\.isRemoved).compactMap(\.version).first { version in
      guard listing.allSatisfy(version.follows) else { return false }
      // Peers judge by the address, so a newer version that lists this name has given it to another machine.
      return version.members.contains(plan.node) ? version.follows(own) : own?.follows(version) != true
    }
  }

  /// A caller may itself be the removed member, so only a signed successor of this member's version counts.
  private func proofsOfCallers() async -> [Response] {
    let addresses = callers.withLock { callers in
      defer { callers = [] }
      return Array(callers)
    }
    return await ask(addresses, awaitsAll: true).filter { $0.isRemoved && $0.version.map(isCertain) == true }
  }

  private func ask(_ addresses: [IPAddress], awaitsAll: Bool) async -> [Response] {
    guard !addresses.isEmpty, let keys = try? await driver.usableKeys(), let link = plan.link,
      let tls = try? ChannelTLS()
    else {
      return []
    }
    var lines = addresses.compactMap { address in
      try? GuestLine(
        from: link.address, to: Endpoint(address: address, port: link.port), tls, identity: Self.identity,
        key: keys.noticeKey)
    }
    var responses: [Response] = []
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
          // The peer's agent is stopped.
        }
        lines.removeAll { $0 === line }
      }
    }
    return responses
  }
}
