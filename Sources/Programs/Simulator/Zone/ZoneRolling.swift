// A rolling run at the fleet's first member. Its command sometimes meets a termination, and the operator then skips that server.

internal import Drains
internal import Intents
internal import Primitives
internal import Zone

final class ZoneRolling {
  private static let author: String = "rolling"

  private unowned let fleet: ZoneFleet
  private let servers: [NodeName: ZoneServer]
  private var run: RollingRun

  init(_ fleet: ZoneFleet, targets: some Sequence<ZoneServer>) {
    self.fleet = fleet
    servers = Dictionary(uniqueKeysWithValues: targets.map { ($0.name, $0) })
    let record: RollingRecord = RollingRecord(
      node: fleet.leader.name, targets: targets.map { RollingTarget(name: $0.name, serial: $0.serial) }, reboots: false,
      parallel: 1 + fleet.world.draw(3), timeout: .seconds(120))
    run = RollingRun(record, now: fleet.world.now)
  }

  var hasEnded: Bool { run.state == .finished }

  private var world: ZoneSimulation { fleet.world }

  func step() {
    if run.state == .stopped {
      for target in run.record.targets where target.phase == .failed {
        world.require(
          servers[target.name]?.hasKey == false, "ENDS: the living \(target.name) fails: \(target.cause ?? "")")
      }
      world.note("fleet: stopped runs")
      run.resume(skipping: true, now: world.now)
    }
    run.step(Dictionary(uniqueKeysWithValues: run.underWay.map { ($0.name, sight(of: $0)) }), now: world.now)
    for effect in run.takeEffects() {
      switch effect {
      case .begin(let job, let target): run.ended(job, of: target.name, fault: perform(job, target), now: world.now)
      case .tell(let target) where target.phase == .skipped: world.note("fleet: skipped", target.cause ?? "")
      case .tell, .tellMoved: break
      }
    }
  }

  private func sight(of target: RollingTarget) -> RollingSight {
    let record: ServerRecord? = fleet.leader.desk.register[target.name]
    var sight: RollingSight = RollingSight()
    sight.hasLeft = record?.serial != target.serial
    sight.drain = record?.drain.value.map { $0.by == Self.author ? .ours : .foreign(by: $0.by) } ?? .absent
    sight.life = target.serial.flatMap { fleet.leader.desk.roster[$0] }
    sight.isInDoubt = fleet.leader.desk.roster.isInDoubt(now: world.now)
    sight.health.heardAt = sight.life.flatMap { $0.isSilent ? nil : $0.lastHeard }
    return sight
  }

  private func perform(_ job: RollingRun.Job, _ target: RollingTarget) -> String? {
    guard let server: ZoneServer = servers[target.name] else { return nil }
    switch job {
    case .drain:
      fleet.drainedByRun.insert(server.serial)
      return fleet.drain(target.name, by: Self.author) ? nil : "max_draining"
    case .act:
      if world.draw(20) == 0, server.isRunning, !server.isSpared { fleet.terminate(server) }
      return server.hasKey ? nil : "exit status 255"
    case .undrain:
      guard var record: ServerRecord = fleet.leader.desk.register[target.name] else { return nil }
      record.drain.set(nil, fleet.leader.stamp)
      fleet.leader.record(RegisterPart(records: [record])) {}
      return nil
    }
  }
}
