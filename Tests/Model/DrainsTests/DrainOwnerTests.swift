// The owners of drains: requests for a node that has a drain, and abandoned drains.

import Drains
import Foundation
import Intents
import Primitives
import Testing

private let (n1, s1): (NodeName, NodeName) = (NodeName("n1")!, NodeName("s1")!)

private func change(by user: String = "root", onServer: Bool = false, _ edit: (inout DrainChange) -> Void = { _ in })
  -> DrainChange
{
  var change: DrainChange = DrainChange(
    by: user, at: onServer ? s1 : n1, isFromServer: onServer, usualDeadline: .seconds(60))
  edit(&change)
  return change
}

private let plain: DrainChange = change()
private let repair: DrainChange = change(onServer: true) { $0.reason = "bad RAM" }
private let reboot: DrainChange = change(onServer: true) { ($0.reason, $0.untilHealthy) = ("updates", true) }
private let leave: DrainChange = change(onServer: true) { ($0.reason, $0.isLeaving) = ("it leaves", true) }
private let forcedLeave: DrainChange = change(onServer: true) {
  ($0.reason, $0.isLeaving, $0.untilHealthy, $0.onDeadline) = ("it leaves", true, true, .force)
}
private let run: DrainChange = change(by: "rolling-ceb49634") { ($0.onDeadline, $0.isFromRun) = (.force, true) }

extension DrainChange {
  fileprivate var first: DrainIntent { newDrain(unixNow: 0) }

  fileprivate func after(_ other: DrainChange, seconds: Int64 = 1) -> DrainIntent {
    applied(to: other.first, elapsed: .seconds(seconds))
  }
}

@Suite struct DrainOwnerTests {
  @Test func `a new installation inherits only an operator's drain, and the wait for health`() {
    #expect(repair.first.afterReplacement == repair.first)
    #expect(reboot.first.afterReplacement?.awaitsHealth == true)
    #expect([leave, forcedLeave, run].allSatisfy { $0.first.afterReplacement == nil })
  }

  @Test func `only a forced leave ends after a reboot`() {
    #expect([repair, leave, run].allSatisfy { $0.first.afterReboot == $0.first })
    #expect(forcedLeave.first.owner == .leave && forcedLeave.first.afterReboot?.owner == .reboot)
    #expect(leave.after(forcedLeave).endsByItself == false)
  }

  @Test(arguments: [plain, repair], [reboot, leave, forcedLeave, run])
  func `no other owner takes an operator's drain`(first: DrainChange, second: DrainChange) {
    let drain: DrainIntent = second.after(first)
    #expect(drain.owner == .operator && drain.by == first.first.by && drain.reason == first.first.reason)
    // Only the server's own `leave` may hurry the server's own drain.
    #expect((drain.onDeadline == .force) == (first.isFromServer && second.isLeaving && second.onDeadline == .force))
  }

  @Test(arguments: [leave, forcedLeave, run]) func `an operator takes a drain over, or only hurries it`(
    first: DrainChange
  ) {
    #expect(plain.after(first).owner == .operator && repair.after(first).owner == .operator)
    #expect(change { $0.deadline = .seconds(5) }.after(first).owner == first.first.owner)
  }

  @Test func `the force of a run ends with its ownership`() {
    #expect(plain.after(run).onDeadline == .fail && leave.after(run).onDeadline == .fail)
  }

  @Test(arguments: [leave, forcedLeave, run]) func `a reboot waits for another owner's work, unless it is forced`(
    first: DrainChange
  ) {
    #expect(reboot.mustWait(for: first.first) && reboot.after(first) == first.first)
    var forced: DrainChange = reboot
    forced.isForced = true
    #expect(!forced.mustWait(for: first.first) && forced.after(first).owner == .reboot)
    #expect(!reboot.mustWait(for: repair.first) && !reboot.mustWait(for: reboot.first))
  }

  @Test func `a leave never returns the node of a run to service`() {
    let drain: DrainIntent = forcedLeave.applied(to: forcedLeave.after(run), elapsed: .seconds(2))
    #expect(drain.owner == .leave && drain.afterReboot == drain)
  }

  @Test func `a repeated drain inherits only a deadline that lies ahead`() {
    #expect(plain.after(plain, seconds: 59).span == .seconds(60))
    #expect(plain.after(plain, seconds: 500).span == .seconds(560))
    #expect(reboot.after(reboot, seconds: 500).span == .seconds(560))
  }

  @Test func `force after a missed deadline gets its grace period`() {
    #expect(forcedLeave.after(leave, seconds: 59).span == .seconds(60))
    #expect(forcedLeave.after(leave, seconds: 500).span == .seconds(500))
    #expect(forcedLeave.after(forcedLeave, seconds: 500).span == .seconds(500))
  }

  @Test func `a user's name does not make a run`() {
    let drain: DrainIntent = change(by: "rolling-0123abcd").first
    #expect(drain.owner == .operator && !drain.belongs(toRun: "rolling-0123abcd", of: n1))
    #expect(change(by: "rolling-0123abcd").after(run).owner == .operator)
  }

  @Test(arguments: [plain, reboot, leave, forcedLeave, run, change(by: "rolling-0123abcd")])
  func `a drain keeps its owner when an older member drops that field`(change: DrainChange) throws {
    let drain: DrainIntent = change.newDrain(unmet: ["process cron"], unixNow: 0)
    var intents: Intents = Intents()
    try intents.setDrain(drain, of: s1, author: n1)
    #expect(try Intents(text: intents.text).drain(of: s1) == drain)
    let json: Data = try JSONEncoder().encode(drain)
    #expect(try JSONDecoder().decode(DrainIntent.self, from: json) == drain)
    var fields: [String: Any] = try #require(try JSONSerialization.jsonObject(with: json) as? [String: Any])
    #expect(fields.removeValue(forKey: "owner") != nil)
    #expect(try JSONDecoder().decode(DrainIntent.self, from: JSONSerialization.data(withJSONObject: fields)) == drain)
  }

  @Test func `the events name the purpose of a drain`() {
    #expect(reboot.first.causeOfStart == "asked by root@s1, until it is healthy after a reboot: updates")
    #expect(reboot.first.afterReboot?.causeOfEnd == "its drain --until-healthy has ended")
  }
}

@Suite struct DrainWatchTests {
  /// The first second at which the drain is named, if it still is after an hour.
  private func named(
    _ change: DrainChange, of node: NodeName = s1, from start: Int64 = 0,
    _ edit: (Int64, inout DrainWatch.Observation) -> Void
  ) -> Int64? {
    var (watch, first): (DrainWatch, Int64?) = (DrainWatch(), nil)
    for second in Array(start...120) + [1_799, 1_800, 1_859, 1_860, 3_600] {
      var seen: DrainWatch.Observation = .init(change.first, elapsed: .seconds(second), isServer: true)
      edit(second, &seen)
      watch.observe([node: seen], now: Instant(nanoseconds: 0) + .seconds(second))
      first = watch.findings.isEmpty ? nil : first ?? second
    }
    #expect(watch.findings.allSatisfy { $0.remedy.split(separator: "`").contains("afloat undrain \(node)") })
    return first
  }

  @Test func `an operator's drain may last for ever`() {
    #expect(named(repair) { $1.hasClients = true } == nil)
  }

  @Test func `a missed deadline stays named after the clients have left`() {
    #expect(named(reboot) { $1.isEmpty = $0 > 60 } == 60)
    #expect(named(leave) { $1.isEmpty = $0 > 60 } == 60)
    #expect(named(forcedLeave) { _, _ in } == 70)
    #expect(named(reboot, from: 100) { $1.hasClients = true } == 100)
  }

  @Test func `a reboot has half an hour after the deadline`() {
    #expect(named(reboot) { $1.isEmpty = $0 == 5 } == 1_860)
    #expect(named(reboot) { $1.isReachable = false } == 1_860)
    #expect(named(reboot, from: 100) { $1.isEmpty = $0 > 102 } == 1_860)
  }

  @Test func `a member that learns of a drain late has not seen it miss the deadline`() {
    #expect(
      named(reboot, from: 100) {
        if $0 == 100 { $1.elapsed = .zero }
        $1.isEmpty = $0 > 102
      } == 1_860)
  }

  @Test func `a leave has half a minute once the node is empty`() {
    #expect(named(leave) { $1.isEmpty = $0 >= 5 } == 35)
    var endless: DrainChange = leave
    endless.deadline = .zero
    #expect(named(endless) { $1.hasClients = true } == 1_800)
  }

  @Test func `the drain of a run is named only by the state of that run`() {
    #expect(named(run) { $1.hasClients = true } == nil)
    #expect(named(run) { $1.run = $0 < 10 ? .mayBeWorking : .notWorking } == 13)
    #expect(named(run) { $1.run = .removed } == 3)
    #expect(named(run) { $1.run = .unreachable } == 60)
    #expect(named(run, of: n1) { $1.run = .unreachable } == 1_800)
  }
}
