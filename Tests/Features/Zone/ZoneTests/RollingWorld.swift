// A small cluster for tests of `RollingRun`. Its machines take time to drain and to return, and it objects to every unsafe order.

import Drains
import Primitives
import Testing
import Zone

struct RollingWorld {
  struct Machine {
    var drain = RollingSight.Drain.absent
    var emptyAt = Instant.distantFuture
    var upAt = Instant(nanoseconds: 0)
    var actionCount = 0
    var fault: String?
    var isBroken = false
    var hasLeft = false
    var isNeeded = false
    var isPastDeadline = false
    var life: ServerLife?
    var isInDoubt = false
    var detectionTime: TimeSpan = .zero
  }

  var run: RollingRun
  var machines: [String: Machine] = [:]
  var now = Instant(nanoseconds: 0)
  var maximumDraining = 2
  var order: [String] = []
  private var jobs: [(job: RollingRun.Job, name: NodeName)] = []
  private var endings: [(job: RollingRun.Job, name: NodeName, fault: String?)] = []

  /// The run lives on `own`.
  init(_ names: [String] = ["a", "b", "c"], reboots: Bool = false, parallel: Int = 1, timeout: TimeSpan = .seconds(5))
    throws
  {
    let targets = names.compactMap { NodeName($0) }.map { RollingTarget(name: $0, serial: nil) }
    let node = try #require(NodeName("own"))
    let record = RollingRecord(node: node, targets: targets, reboots: reboots, parallel: parallel, timeout: timeout)
    run = RollingRun(record, now: Instant(nanoseconds: 0))
    for name in names { machines[name] = Machine() }
  }

  var phases: [RollingTarget.Phase] { run.record.targets.map(\.phase) }
  var drained: [String] { machines.filter { $0.value.drain != .absent }.keys.sorted() }

  /// A job is asked for in one tick, carried out in the next, and answered in the third.
  mutating func tick() {
    now = now + .milliseconds(100)
    for (job, name, fault) in endings { run.ended(job, of: name, fault: fault, now: now) }
    endings = []
    for (job, name) in jobs {
      let fault = perform(job, name.text)
      endings.append((job, name, fault))
    }
    jobs = []
    run.step(Dictionary(uniqueKeysWithValues: run.underWay.map { ($0.name, sight(of: $0.name.text)) }), now: now)
    for case .begin(let job, let target) in run.takeEffects() { jobs.append((job, target.name)) }
  }

  mutating func proceed(until isReached: (Self) -> Bool = { !$0.run.state.isActive }) {
    for _ in 0..<1_000 where !isReached(self) { tick() }
    #expect(isReached(self))
  }

  mutating func restart() {
    (jobs, endings) = ([], [])
    run = RollingRun(run.record, now: now)
  }

  private mutating func perform(_ job: RollingRun.Job, _ name: String) -> String? {
    var machine = machines[name, default: Machine()]
    defer { machines[name] = machine }
    switch job {
    case .drain:
      guard drained.count < maximumDraining else { return "max_draining" }
      machine.drain = .ours
      machine.emptyAt = now + .milliseconds(500)
    case .act:
      #expect(machine.drain == .ours && now >= machine.emptyAt)
      #expect(name != "own" || drained == ["own"])
      order.append(name)
      machine.actionCount += 1
      machine.upAt = now + .seconds(1)
      return machine.fault
    case .undrain:
      #expect(machine.drain == .ours && (now >= machine.upAt && !machine.isBroken || machine.life?.isLost == true))
      machine.drain = .absent
    }
    return nil
  }

  private func sight(of name: String) -> RollingSight {
    let machine = machines[name, default: Machine()]
    let isUp = now >= machine.upAt
    var sight = RollingSight()
    sight.isNeeded = machine.isNeeded && machine.drain == .ours
    sight.isPastDeadline = machine.isPastDeadline
    sight.hasLeft = machine.hasLeft
    (sight.life, sight.isInDoubt) = (machine.life, machine.isInDoubt)
    sight.health.detectionTime = machine.detectionTime
    sight.drain = machine.drain
    sight.blocker = now >= machine.emptyAt ? nil : "1 connection"
    sight.health.heardAt = isUp || !run.record.reboots ? now : nil
    sight.boot = "\(machine.actionCount - (isUp ? 0 : 1))"
    // A slow check still shows its last pass from before the action.
    sight.health.checks = [("app", isUp && !machine.isBroken ? now : machine.upAt - .seconds(1))]
    return sight
  }
}
