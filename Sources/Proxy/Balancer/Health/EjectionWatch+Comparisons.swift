// Drives the comparisons of suspected servers between the rounds: it chooses their peers, and passes requests and results on.

internal import Control
internal import Health
internal import Kernel
internal import Primitives

extension EjectionWatch {
  /// A worker has met a failure of this server, or found a request that waits for it.
  mutating func offer(_ request: ControlRequest, for slot: Int, _ registry: ServerRegistry, now: Instant) {
    guard slot < registry.servers.count, let server = registry.servers[slot], server.traffic.settings != nil else {
      return
    }
    let identity: UInt64 = server.traffic.identity
    pools[server.pool.name, default: PoolJudge()].comparisons[identity, default: ServerComparison(now: now)].offer(
      request)
    due.insert(ControlProbes.Suspect(slot: slot, identity: identity))
  }

  mutating func compare(_ plane: DataPlane, _ registry: inout ServerRegistry, _ poller: borrowing Poller, now: Instant)
  {
    if due.isEmpty && now < registry.controls.nextDue { return }
    for (suspect, result) in registry.controls.takeResults(now: now) {
      change(suspect, registry) { comparison, server in
        guard let result, let settings = server.traffic.settings else { return comparison.cancel(now: now) }
        comparison.handle(result, settings: settings, now: now)
      }
      due.insert(suspect)
    }
    var controls: ControlProbes = exchange(&registry.controls, with: ControlProbes())
    for suspect in exchange(&due, with: []) where controls.hasRoom && !controls.isBusy(with: suspect) {
      var next: (probe: ServerComparison.Probe, slot: Int)?
      change(suspect, registry) { [registry] comparison, server in
        let turn: Int = comparison.turn
        func slot(of target: ServerComparison.Target) -> Int? {
          target == .suspect ? suspect.slot : registry.peer(target, of: suspect.slot, turn: turn, plane.configuration)
        }
        let timeout: TimeSpan = server.pool.timeouts.response
        guard
          let probe = comparison.nextProbe(
            peers: [.peer, .side].filter { slot(of: $0) != nil }, responseTimeout: timeout, now: now)
        else { return }
        guard let place = slot(of: probe.target) else { return comparison.cancel(now: now) }
        next = (probe, place)
      }
      if let next, !controls.start(next.probe, at: next.slot, for: suspect, plane, &registry, poller, now: now) {
        // The next round asks again.
        change(suspect, registry) { comparison, _ in comparison.postpone() }
      }
    }
    registry.controls = controls
  }

  /// Does nothing if the server has been removed or has restarted. A change of the proof hurries the next round.
  private mutating func change(
    _ suspect: ControlProbes.Suspect, _ registry: ServerRegistry,
    _ work: (inout ServerComparison, RegisteredServer) -> Void
  ) {
    guard let server = registry.servers[suspect.slot], server.traffic.identity == suspect.identity,
      var comparison = pools[server.pool.name]?.comparisons[suspect.identity]
    else { return }
    let before: ServerComparison.Proof? = comparison.proof
    work(&comparison, server)
    if comparison.proof != before { noteProof() }
    pools[server.pool.name]?.comparisons[suspect.identity] = comparison
  }
}

extension ServerRegistry {
  /// A server that would get the suspect's clients, in its own pool or on another side of its split.
  fileprivate func peer(
    _ kind: ServerComparison.Target, of suspect: Int, turn: Int, _ configuration: BalancerConfiguration
  ) -> Int? {
    guard let own = servers[suspect]?.poolPlace else { return nil }
    let sides: [String] = kind == .side ? configuration.listeners.sides(of: configuration.pools[own].name) : []
    var slots: [Int] = []
    for place in pools.indices where kind == .side ? sides.contains(configuration.pools[place].name) : place == own {
      let usable: [Int] = pools[place].filter { $0 != suspect && servers[$0]?.takesClients == true }
      let regular: [Int] = usable.filter { servers[$0]?.configuration.isBackup == false }
      slots += regular.isEmpty ? usable : regular
    }
    return slots.isEmpty ? nil : slots[turn % slots.count]
  }
}
