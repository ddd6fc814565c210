// The promises about drains, and an operator who types only the commands that the status and the errors name.

internal import Drains
internal import Intents
internal import Primitives
internal import Zone

extension DrainSimulation {
  /// The operator gives up after so many commands.
  private static let maximumCommandCount: Int = 60

  /// No drain ends too early, and the status does not name a drain whose owner is at work.
  mutating func checkSafety() {
    for (index, machine) in machines.enumerated() where machine.isListed {
      let drain: DrainIntent? = drains[machine.name]
      if machine.isHeld, drain?.owner != .operator { fail("\(machine.name) has lost an operator's drain") }
      if machine.mustStay, drain == nil { fail("\(machine.name) is back in service after a failure") }
      if machine.isRunsWork, drain == nil { fail("another owner has ended the drain of a run on \(machine.name)") }
      guard let drain else { continue }
      let leader: Int? = members.first { machines[$0].name == drain.owner.runMember && isUp($0) }
      let isAtWork: Bool = machine.script?.made == drain || leader.map { works($0, on: index) } == true
      guard isAtWork || machine.isHeld, let finding = findings.first(where: { $0.node == machine.name }) else {
        continue
      }
      fail("a false alarm: \(finding.message)")
    }
  }

  mutating func checkThatAllAreNamed() {
    for index in machines.indices where drains[machines[index].name]?.awaitsHealth == true && isUp(index) {
      if !isWorseThanBefore(index) { fail("\(machines[index].name) is healthy, but stays drained") }
    }
    for machine in machines where drains[machine.name] != nil && !machine.isHeld {
      for member in members where !machines[member].watch.findings.contains(where: { $0.node == machine.name }) {
        fail("the status of \(machines[member].name) does not name the drain of \(machine.name)")
      }
    }
  }

  /// Any of the advised commands may be typed. One that has not helped is tried again only after the others.
  mutating func followAdvice() {
    for finding in members.first.map({ machines[$0].watch.findings }) ?? [] {
      note(finding.message, as: "\(finding.neglect)")
    }
    var tries: [String: Int] = [:]
    for _ in 0..<Self.maximumCommandCount where violation == nil {
      let all: [(member: Int, command: String)] = advice
      guard let fewest: Int = all.map({ tries[$0.command, default: 0] }).min() else { break }
      let fresh: [(member: Int, command: String)] = all.filter { tries[$0.command, default: 0] == fewest }
      let (member, command): (Int, String) = fresh[Int(random.below(UInt64(fresh.count)))]
      tries[command, default: 0] += 1
      note("the operator types: \(command)", as: "advised commands")
      type(command, on: member)
      settle()
      checkThatAllAreNamed()
    }
    if !findings.isEmpty || members.contains(where: { machines[$0].run?.state.state.isOver == false }) {
      fail("the advice does not lead back to OK")
    }
  }

  private var findings: [DrainWatch.Finding] { members.flatMap { machines[$0].watch.findings } }

  /// The commands between backticks, with the member that shows them.
  private var advice: [(member: Int, command: String)] {
    members.flatMap { member -> [(member: Int, command: String)] in
      var texts: [String] = machines[member].watch.findings.map(\.remedy)
      if let run: RollingRun = machines[member].run?.state, run.state == .stopped {
        texts += [run.remedy] + run.record.targets.filter { $0.phase == .failed }.compactMap(\.cause)
      }
      return texts.flatMap { text in
        text.split(separator: "`", omittingEmptySubsequences: false).filter { $0.starts(with: "afloat ") }.map {
          (member, String($0))
        }
      }
    }
  }

  private mutating func type(_ command: String, on member: Int) {
    let words: [Substring] = command.split(separator: " ")
    // `afloat leave` names no node, because it runs on the server.
    let leaver: NodeName? = machines[member].watch.findings.first {
      $0.remedy.split(separator: "`").contains(command[...])
    }?.node
    let named: Int? =
      machines.firstIndex { words.contains($0.name.text[...]) } ?? machines.firstIndex { $0.name == leaver }
    switch (words[1], named) {
    case ("undrain", let index?): undrain(index)
    case ("drain", let index?) where words.contains("--reason"): hold(index)
    case ("forget", let index?) where machines[index].serial != nil: remove(index)
    case ("leave", let index?) where machines[index].serial != nil && isUp(index): remove(index)
    case ("members", let index?) where machines[index].serial == nil: beginScript(index, leaves: true)
    case ("rolling", _) where words.contains("--cancel"): machines[member].run?.state.cancel()
    case ("rolling", _) where words.contains("--resume"): resume(member, skipping: words.contains("--skip"))
    default: fail("the advised command cannot work: \(command)")
    }
  }
}
