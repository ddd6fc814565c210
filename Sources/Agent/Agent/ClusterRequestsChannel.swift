// The side of `ClusterRequests` that talks to the other agents: intents are merged wherever digests differ, commands are
// answered, answers find whoever waits for them.

internal import API
internal import APIModel
internal import Control
internal import Intents
internal import Kernel
internal import Primitives
internal import Zone

extension ClusterRequests {
  /// Call before `run`.
  func pass(to acme: ACMEKeeper) { self.acme = acme }
  func pass(to reload: JointReload, _ keeper: AdoptionKeeper?) { (jointReload, adoption) = (reload, keeper) }
  func pass(to alerts: AlertKeeper) { self.alerts = alerts }

  func handle(_ event: ClusterLink.Event) async {
    switch event {
    case .connected(let peer, let hello):
      lastPush[peer] = nil
      push(to: peer, ifOtherThan: hello.intentsDigest)
      zoneRepairs.connected(peer)
      voters?.connected(peer)
      acme?.connected(peer)
      if let own = reports[plan.node] { link.send(.report(timed(own.report)), to: peer) }
    case .disconnected(let peer, _):
      reports[peer] = nil
      voters?.disconnected(peer)
      acme?.disconnected(peer)
      clockSkews.forget(peer)
      for (id, waiting) in pending where waiting.peer == peer {
        pending[id] = nil
        waiting.continuation.resume(returning: nil)
      }
      await adoption?.disconnected(peer)
    case .message(let peer, let message): await receive(message, from: peer)
    }
  }

  private func receive(_ message: ChannelMessage, from peer: NodeName) async {
    switch message {
    case .hello, .keepAlive: break
    case .voters(let message): voters?.receive(message, from: peer)
    case .service(let service, let message, let mark): services.receive(message, of: service, from: peer, mark)
    case .acme(let message): acme?.receive(message, from: peer)
    case .alerts(let message): alerts?.receive(message, from: peer)
    case .endDrainTurn(let turn): drainTurn.end(turn)
    case .command(let id, .beginDrainTurn(let turn)):
      let drains = grantTurn(turn)
      // The drains of servers go first, so the asker has them when it decides.
      let state = zone.state
      if drains != nil { send(RegisterPart(records: state.drains.keys.compactMap { state.register[$0] }), to: peer) }
      link.send(.answer(id: id, .drainTurn(drains)), to: peer)
    case .adoption(let report, let asks): await adoption?.receive(report, asks: asks, from: peer)
    case .command(let id, .reload(let reload, let step)):
      guard let jointReload else { return }
      Task { link.send(.answer(id: id, await jointReload.answer(step, reload, from: peer)), to: peer) }
    case .command(let id, .tellActivity): tellActivity(id, to: peer)
    case .activity(let id, let part): receive(part, for: id, from: peer)
    case .zone(let part): zone.merge(part)
    case .serverReports(let reports): receive(serverReports: reports, from: peer)
    case .command(let id, .recordZone(let part)):
      zone.merge(part)
      step()
      Task {
        let refusal = await zone.write().map {
          ChannelAnswer.refused(status: Self.unwrittenStatus, APIError(error: $0))
        }
        link.send(.answer(id: id, refusal ?? .recorded(digest: zone.register.digest)), to: peer)
      }
    case .intents(let part): _ = await admit(part, from: peer)
    case .report(let report):
      // A report speaks for its sender only.
      guard report.node == peer else { return }
      let now = Clock.monotonic
      if let clock = report.clock {
        drainClock.hear(clock.drains, now: now)
        clockSkews.note(peer, unixNanoseconds: clock.unixNanoseconds, unixNow: Clock.unixNanoseconds)
      }
      reports[peer] = .init(report: report, at: now)
      push(to: peer, ifOtherThan: report.intentsDigest)
      if let digest = report.zoneDigest, zoneRepairs.isDue(peer, digest: digest, own: zone.register.digest, now: now) {
        send(zone.register.whole, to: peer)
      }
      noteDrained(allDrains)
    case .command(let id, .record(let part)):
      let answer = await admit(part, from: peer)
      link.send(.answer(id: id, answer), to: peer)
    case .command(let id, .move(let request)):
      answer(id, to: peer) { [controls] in try await controls.move(request) }
    case .command(let id, .moveService(let request)):
      answer(id, to: peer) { try await self.moveFromHere(request) }
    case .command(let id, .chooseCopy(let service, let node, let acceptsLoss)):
      services.choose(node, for: service, acceptsLoss: acceptsLoss)
      link.send(.answer(id: id, .recorded(digest: 0)), to: peer)
    case .command(let id, .commandMember(let service, let command)):
      services.command(command, for: service)
      link.send(.answer(id: id, .recorded(digest: 0)), to: peer)
    case .command(let id, .reboot(let boot)):
      Task { link.send(.answer(id: id, await reboot(from: boot, for: peer)), to: peer) }
    case .answer(let id, let answer):
      guard let waiting = pending[id], waiting.peer == peer else { return }
      pending[id] = nil
      waiting.continuation.resume(returning: answer)
    }
  }

  /// A handover takes its time; other messages do not wait for it.
  private func answer(
    _ id: UInt64, to peer: NodeName, _ move: @escaping @Sendable () async throws -> APIMoveAnswer
  ) {
    let link = link
    Task {
      do {
        link.send(.answer(id: id, .moved(try await move())), to: peer)
      } catch let refusal as Refusal {
        link.send(.answer(id: id, .refused(status: refusal.status, refusal.body)), to: peer)
      } catch {
        link.send(.answer(id: id, .refused(status: 503, APIError(error: "\(error)"))), to: peer)
      }
    }
  }

  /// Merges what a peer has, and answers how that went: `recorded` is said only of what is on the disk.
  private func admit(_ part: Intents, from peer: NodeName) async -> ChannelAnswer {
    do {
      let after = try await update { try $0.admit(part) }
      guard part.registers.allSatisfy({ after.registers[$0.key] == $0.value }) else {
        // A later order is here. It goes back first, in order, so that the asker can write above it.
        _ = link.send(.intents(after.part(of: part.registers.keys.compactMap { try? IntentKey($0) })), to: peer)
        return .refused(status: 409, APIError(error: "\(plan.node) has a later order"))
      }
      if let fault = store.unwritten { return .refused(status: Self.unwrittenStatus, APIError(error: fault)) }
      return .recorded(digest: after.digest)
    } catch {
      controls.record("warning", subject: peer.text, cause: "its intents were not taken over: \(error)")
      return .refused(status: 503, APIError(error: "\(plan.node) could not record it: \(error)"))
    }
  }

  /// Sends our document where the peer's is another; the peer does the same, and after that they are equal.
  func push(to peer: NodeName, ifOtherThan digest: UInt64) {
    let intents = store.intents
    guard intents.digest != digest else { return }
    let now = Clock.monotonic
    if let last = lastPush[peer], now - last < Self.pushInterval { return }
    lastPush[peer] = now
    for part in intents.parts(maximumByteCount: Self.partByteCount) where !part.registers.isEmpty {
      guard link.send(.intents(part), to: peer) else { return }
    }
  }

  /// Nil if the peer is not connected, goes away, or does not answer in time.
  func request(_ command: ChannelCommand, of peer: NodeName, timeout: Duration) async -> ChannelAnswer? {
    let id = nextCommand
    nextCommand += 1
    let timer = Task {
      try await Task.sleep(for: timeout)
      giveUp(id)
    }
    defer { timer.cancel() }
    return await withCheckedContinuation { continuation in
      pending[id] = Pending(peer: peer, continuation: continuation)
      if !link.send(.command(id: id, command), to: peer) { giveUp(id) }
    }
  }

  private func giveUp(_ id: UInt64) {
    guard let waiting = pending.removeValue(forKey: id) else { return }
    waiting.continuation.resume(returning: nil)
  }

  /// 507 Insufficient Storage: the member acts on the order, and has it in memory only.
  private static let unwrittenStatus = 507

  /// A member that has not recorded an order.
  struct Unconfirmed: Sendable {
    var node: NodeName
    /// Why its disk has not taken what it acts on already; nil where it was not reached.
    var fault: String?
  }

  /// Has every other member record these registers. Returns the ones that have not, this one too if its disk refuses.
  func spread(_ part: Intents) async -> [Unconfirmed] {
    let own = store.unwritten.map { [Unconfirmed(node: plan.node, fault: $0)] } ?? []
    return await (own + spread(.record(part))).sorted { $0.node < $1.node }
  }

  func spread(_ command: ChannelCommand, except: [NodeName] = []) async -> [Unconfirmed] {
    let peers = plan.cluster.members.map(\.name).filter { $0 != plan.node && !except.contains($0) }
    var missing: [Unconfirmed] = []
    await withTaskGroup(of: Unconfirmed?.self) { group in
      for peer in peers {
        group.addTask {
          switch await self.request(command, of: peer, timeout: .seconds(5)) {
          case .recorded: nil
          case .refused(status: Self.unwrittenStatus, let error): Unconfirmed(node: peer, fault: error.error)
          default: Unconfirmed(node: peer)
          }
        }
      }
      for await one in group { if let one { missing.append(one) } }
    }
    return missing.sorted { $0.node < $1.node }
  }
}
