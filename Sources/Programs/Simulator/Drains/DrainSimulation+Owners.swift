// The owners of drains, as the commands and the agent drive them, and the faults that end them.

internal import Drains
internal import Intents
internal import Primitives
internal import Zone

extension DrainSimulation {
  /// `afloat drain --until-healthy && reboot`, `afloat leave` or `afloat members remove`.
  struct Script {
    var change: DrainChange
    var since: Instant
    var isAdmitted: Bool = false
    var isEmpty: Bool = false
    /// The drain as the script has made it; nil if the node had one before.
    var made: DrainIntent?
  }

  struct Run {
    var state: RollingRun
    let author: String
    var jobs: [(job: RollingRun.Job, name: NodeName)] = []
  }

  /// A script gives up waiting for its turn, or for a drain with another deadline, after this long.
  private static let longestWait: TimeSpan = .seconds(60)

  mutating func actAtRandom() {
    let index: Int = Int(random.below(UInt64(machines.count)))
    let (name, isServer): (NodeName, Bool) = (machines[index].name, machines[index].serial != nil)
    guard !machines[index].isKept else { return chance(2) ? hold(index) : chance(4) ? install(index) : readmit(index) }
    guard machines[index].isListed else { return isServer ? install(index) : () }
    guard isUp(index) else {
      if isServer, chance(4) { return expire(index) }
      if isServer, chance(2) { install(index) } else if chance(4) { remove(index) } else { restart(index) }
      return
    }
    switch random.below(16) {
    case 0...2: beginScript(index, leaves: false)
    case 3...4 where isServer || chance(2): beginScript(index, leaves: true)
    case 5...8 where !isServer: machines[index].run?.state.state == .stopped ? steerRun(index) : beginRun(index)
    case 5 where chance(2): hold(index)
    case 9 where chance(2): undrain(index)
    case 10: note("\(name) crashes, and boots"); restart(index)
    case 12 where !isServer && chance(2): machines[index].mutedUntil = now + .seconds(40)
    case 11...12: note("\(name) is switched off"); stop(index)
    case 13 where !isServer: note("the agent of \(name) restarts"); restartAgent(index)
    case 13: machines[index].hasClient = true
    case 14 where !isServer: if chance(3) { hold(index) } else { machines[index].run?.state.cancel() }
    case 15 where !isServer && chance(3): remove(index)
    default: break
    }
  }

  // MARK: Operators

  mutating func hold(_ index: Int) {
    var change: DrainChange = DrainChange(
      by: "anna", at: machines[index].name, isFromServer: false, usualDeadline: Self.usualDeadline)
    if let member: Int = members.first, chance(2) { change.origin = machines[member].name }
    if storedDrain(index) == nil, chance(2) { change.user = Self.confusingUser } else { change.reason = "a new disk" }
    if request(change, index) { machines[index].isHeld = true }
  }

  mutating func undrain(_ index: Int) {
    record(nil, index)
    (machines[index].isHeld, machines[index].mustStay, machines[index].isRunsWork) = (false, false, false)
    machines[index].damage = .intact
  }

  // MARK: Scripts

  mutating func beginScript(_ index: Int, leaves: Bool) {
    guard machines[index].script == nil else { return }
    let isServer: Bool = machines[index].serial != nil
    var change: DrainChange = DrainChange(
      by: "root", at: machines[index].name, isFromServer: isServer, usualDeadline: Self.usualDeadline)
    (change.reason, change.isLeaving) = (leaves ? "it leaves" : "updates", leaves)
    if isServer || !leaves { (change.deadline, change.onDeadline) = (drawDeadline(), chance(2) ? .force : nil) }
    change.untilHealthy = leaves ? change.onDeadline == .force : chance(2)
    change.untilReboot = leaves ? nil : true
    machines[index].script = Script(change: change, since: now)
    note("\(machines[index].name) begins to \(leaves ? "leave" : "reboot")")
  }

  private mutating func drawDamage(_ index: Int) -> Damage {
    guard hasFaults, chance(4) else { return .intact }
    return machines[index].serial == nil && chance(2) ? .program : .application
  }

  private mutating func drawDeadline() -> TimeSpan? { chance(2) ? nil : chance(5) ? .zero : .seconds(5) }

  mutating func stepScript(_ index: Int) {
    guard var script: Script = machines[index].script.take() else { return }
    let name: NodeName = machines[index].name
    if hasFaults, chance(script.isEmpty ? 3 : 15) {
      let step: String = script.isEmpty ? "drained" : script.isAdmitted ? "draining" : "queued"
      return note("the script of \(name) is killed", as: "killed when \(step)")
    }
    if script.isEmpty {
      guard !script.change.isLeaving else { return remove(index) }
      note("\(name) reboots", as: "reboots")
      machines[index].damage = drawDamage(index)
      return restart(index)
    }
    guard now - script.since < Self.longestWait else { return note("the script of \(name) gives up") }
    if script.isAdmitted {
      guard let drain: DrainIntent = drains[name] else { return }
      script.isEmpty = isEmpty(index)
      if !script.isEmpty, isPastDeadline(drain, by: drain.gracePeriod) {
        if drain == script.made, drain.onDeadline == .fail { machines[index].mustStay = true }
        return note("the drain of \(name) fails at its deadline", as: "missed deadlines")
      }
    } else {
      let isNew: Bool = drains[name] == nil
      script.isAdmitted = request(script.change, index)
      script.made = isNew ? drains[name] : nil
      if script.isAdmitted { (script.since, machines[index].mustStay) = (now, false) }
    }
    machines[index].script = script
  }

  // MARK: Rolling runs

  private mutating func beginRun(_ member: Int) {
    guard machines[member].run?.state.state.isOver ?? true else { return }
    let ofServers: Bool = !chance(3)
    let targets: [RollingTarget] = machines.filter { $0.isListed && ($0.serial != nil) == ofServers }.map {
      RollingTarget(name: $0.name, serial: $0.serial)
    }
    var record: RollingRecord = RollingRecord(
      node: machines[member].name, targets: targets, reboots: chance(2), parallel: chance(3) ? 2 : 1,
      timeout: .seconds(20))
    record.deadline = drawDeadline()
    if record.deadline != .zero, chance(2) {
      (record.deadline, record.forces) = (record.deadline ?? Self.usualDeadline, true)
    }
    let id: String = Hexadecimal.text((0..<4).map { _ in UInt8(truncatingIfNeeded: random.next()) })
    machines[member].run = Run(state: RollingRun(record, now: now), author: DrainOwner.author(ofRun: id))
    note("\(record.node) begins a run", as: "runs")
  }

  private mutating func steerRun(_ member: Int) {
    if chance(3) { machines[member].run?.state.cancel() } else { resume(member, skipping: chance(2)) }
  }

  mutating func resume(_ member: Int, skipping: Bool) {
    for target in machines[member].run?.state.record.targets ?? [] where target.phase == .failed && !skipping {
      guard let index: Int = machines.firstIndex(where: { $0.name == target.name }) else { continue }
      (machines[index].mustStay, machines[index].damage) = (false, .intact)
    }
    machines[member].run?.state.resume(skipping: skipping, now: now)
    note("the run of \(machines[member].name) is resumed\(skipping ? " with --skip" : "")")
  }

  /// The agent reads its run from the disk, and has lost its jobs and its observations.
  mutating func restartAgent(_ member: Int) {
    machines[member].watch = DrainWatch()
    guard let run: Run = machines[member].run else { return }
    for target in run.state.underWay { note("the run is interrupted at \(target.name)", as: "cut in \(target.phase)") }
    machines[member].run = Run(state: RollingRun(run.state.record, now: now), author: run.author)
  }

  func works(_ member: Int, on index: Int) -> Bool {
    machines[member].run?.state.underWay.contains { $0.name == machines[index].name } ?? false
  }

  mutating func stepRun(_ member: Int) {
    guard var run: Run = machines[member].run, run.state.state.isActive else { return }
    defer { machines[member].run = run }
    for (job, name) in exchange(&run.jobs, with: []) {
      let fault: String? = perform(job, on: name, run)
      // The run has rebooted its own member.
      guard isUp(member) else { return }
      run.state.ended(job, of: name, fault: fault, now: now)
    }
    let sights: [(NodeName, RollingSight)] = run.state.underWay.map { ($0.name, sight(of: $0, run)) }
    run.state.step(Dictionary(uniqueKeysWithValues: sights), now: now)
    for effect in run.state.takeEffects() {
      if case .begin(let job, let target) = effect { run.jobs.append((job, target.name)) }
      if case .tell(let target) = effect { note("run: \(target.name) is \(target.phase) \(target.cause ?? "")") }
    }
  }

  private func isDrained(_ name: NodeName, by run: Run) -> Bool {
    drains[name]?.belongs(toRun: run.author, of: run.state.record.node) ?? false
  }

  private mutating func perform(_ job: RollingRun.Job, on name: NodeName, _ run: Run) -> String? {
    guard let index: Int = machines.firstIndex(where: { $0.name == name && $0.isListed }) else { return "no such node" }
    let record: RollingRecord = run.state.record
    switch job {
    case .drain:
      var change: DrainChange = DrainChange(
        by: run.author, at: record.node, isFromServer: false, usualDeadline: Self.usualDeadline)
      change.isFromRun = true
      (change.deadline, change.onDeadline) = (record.deadline, record.forces == true ? .force : nil)
      let before: DrainIntent? = drains[name]
      guard request(change, index) else { return run.state.explain(refusal: "max_draining", drained: Set(drains.keys)) }
      if before != nil, drains[name] != before { fail("a run has changed the earlier drain of \(name)") }
    case .undrain:
      guard isDrained(name, by: run) else { break }
      machines[index].isRunsWork = false
      self.record(nil, index)
    case .act:
      guard isDrained(name, by: run), isUp(index) else { return "the node is undrained or unreachable" }
      (machines[index].damage, machines[index].isRunsWork) = (drawDamage(index), true)
      if record.reboots {
        restart(index)
      } else if machines[index].damage != .intact {
        machines[index].mustStay = true
        note("the command for \(name) fails", as: "failed commands")
        return "exit status 1"
      }
    }
    return nil
  }

  private func sight(of target: RollingTarget, _ run: Run) -> RollingSight {
    var sight: RollingSight = RollingSight()
    guard
      let index: Int = machines.firstIndex(where: {
        $0.name == target.name && $0.serial == target.serial && $0.isListed
      })
    else {
      sight.hasLeft = true
      return sight
    }
    if let drain: DrainIntent = drains[target.name] {
      sight.drain = isDrained(target.name, by: run) ? .ours : .foreign(by: drain.by)
      sight.isPastDeadline = isPastDeadline(drain)
    }
    (sight.blocker, sight.hasClients) = (isEmpty(index) ? nil : "not empty", hasClients(index))
    if isUp(index) { sight.boot = "\(machines[index].boot)" }
    sight.health = health(index)
    return sight
  }
}
