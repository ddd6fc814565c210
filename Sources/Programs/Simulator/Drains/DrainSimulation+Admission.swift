// Requests for drains, as a member decides them. A new drain reaches all members only in the next step, so requests compete.

internal import Control
internal import Drains
internal import Intents
internal import Primitives

extension DrainSimulation {
  /// False if it is refused.
  mutating func request(_ asked: DrainChange, _ index: Int) -> Bool {
    var change: DrainChange = asked
    if fault == .parsesOwner, change.user == Self.confusingUser { change.isFromRun = true }
    if let existing: DrainIntent = storedDrain(index) { return repeatRequest(change, existing, index) }
    let (name, awake): (NodeName, [Int]) = (machines[index].name, members.filter(isUp))
    guard !awake.isEmpty else { return false }
    let decider: Int =
      awake.first { machines[$0].name == change.origin } ?? awake[Int(random.below(UInt64(awake.count)))]
    if !machines[index].isKept {
      guard let informants: [Int] = takeTurn(for: decider, among: awake) else { return false }
      guard objections(to: index, knownTo: informants).isEmpty else {
        endTurn()
        note("the drain of \(name) is refused", as: "refusals")
        return false
      }
      // Fewer members decide alone, and the guide says that they may overlook a drain.
      if members.count == 3, awake.count >= 2 { newDrains[name] = [decider] }
      if chance(2), let other: Int = awake.first(where: { $0 != decider }) {
        newDrains[name]?.append(other)
        endTurn()
      }
    }
    machines[index].hadProgram = !lacksProgram(index)
    let isUnmet: Bool = lacksProgram(index) && fault != .demandsUnmetRequirement
    record(change.newDrain(unmet: isUnmet ? [Self.program.kind.words] : [], unixNow: now.nanoseconds), index)
    if !machines[index].isKept { checkLimit(beside: index) }
    return true
  }

  mutating func endTurn() { for member in members { machines[member].turn.end(turnID) } }

  private mutating func repeatRequest(_ asked: DrainChange, _ existing: DrainIntent, _ index: Int) -> Bool {
    var change: DrainChange = asked
    change.isForced = fault == .takesRunsDrain
    guard !change.mustWait(for: existing) else {
      note("the reboot of \(machines[index].name) waits for \(existing.by)", as: "waits for an owner")
      return false
    }
    let drain: DrainIntent = change.applied(
      to: existing, elapsed: fault == .inheritsDeadline ? .zero : age(of: existing))
    record(drain, index)
    let isOwn: Bool = drain.owner == change.owner && !change.isFromRun && !change.isForeign(drain)
    if isOwn, isPastDeadline(drain, by: drain.gracePeriod) {
      fail("the repeated drain of \(machines[index].name) has a past deadline")
    }
    return true
  }

  /// The members whose drains the decider learns. Nil while another member has the turn.
  private mutating func takeTurn(for decider: Int, among awake: [Int]) -> [Int]? {
    guard DrainTurn.isNeeded(voterCount: members.count), fault != .skipsTurn else { return [decider] }
    let id: UInt64 = random.next()
    var granted: [Int] = []
    for voter in awake where machines[voter].turn.begin(id, now: now) { granted.append(voter) }
    guard DrainTurn.mayDecide(granted: granted.count, responded: awake.count, voterCount: members.count) else {
      for voter in granted { machines[voter].turn.end(id) }
      note("another member has the turn", as: "contested turns")
      return nil
    }
    turnID = id
    // A member without a majority may overlook a drain, which is no fault.
    return 2 * awake.count > members.count ? granted : members
  }

  private func objections(to index: Int, knownTo informants: [Int]) -> [DrainObjection] {
    let known: [NodeName: DrainIntent] = drains.filter { name, drain in
      newDrains[name]?.contains(where: informants.contains) != false
        && (fault != .overlooksDrains || drain.owner != .operator)
    }
    guard machines[index].serial != nil else {
      let all: [DrainAdmission.Member] = members.map { .init(name: machines[$0].name, alive: isUp($0), mayHold: true) }
      return DrainAdmission(members: all, drains: known, maximumDraining: 1).objections(to: machines[index].name)
    }
    let servers: [ServerAdmission.Server] = machines.filter { $0.isListed && $0.serial != nil }.map {
      .init($0.name, labels: ["app"], isDrained: known[$0.name] != nil)
    }
    return ServerAdmission(servers: servers, shares: ["app": .count(maximumDraining)], usualLimit: 1).objections(
      to: machines[index].name, losses: [])
  }

  private mutating func checkLimit(beside index: Int) {
    let isServer: Bool = machines[index].serial != nil
    let count: Int = machines.count { ($0.serial != nil) == isServer && drains[$0.name] != nil }
    counts["admissions", default: 0] += 1
    if count > (isServer ? maximumDraining : 1) { fail("\(count) nodes are drained, which max_draining forbids") }
  }
}
