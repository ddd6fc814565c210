// The comparison of members, and the grades that it works on.

import Fitness
import Primitives
import Testing

private func member(bad: Checks, unknown: Checks = []) -> Grades {
  var grades = Grades(bad: bad, good: Checks(rawValue: 0x7f_ffff).subtracting(bad.union(unknown)))
  grades.isAvailable = true
  return grades
}

private func time(_ seconds: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(1_000 + seconds) }

@Suite struct `The rule` {
  @Test func `ignores a shared fault, and different faults of one class`() {
    #expect(member(bad: .link).beats(member(bad: [.link, .ports])))
    #expect(!member(bad: .link).beats(member(bad: .link)))
    #expect(!member(bad: .link).beats(member(bad: .ports)))
  }

  @Test func `lets the first class decide`() {
    #expect(member(bad: .link).beats(member(bad: .requirement(1))))
    #expect(member(bad: .files).beats(member(bad: .pools)))
    #expect(member(bad: .link).beats(member(bad: .uplink)))
    #expect(!member(bad: .bgp).beats(member(bad: [.bgp, .files])))
    #expect(member(bad: [.bgp, .requirement(1)]).beats(member(bad: [.bgp, .sessions])))
  }

  @Test func `needs a pass of a check that counts`() {
    #expect(!member(bad: [], unknown: .link).beats(member(bad: .link)))
    #expect(!member(bad: []).beats(member(bad: .link), ignoring: .paths))
    #expect(!member(bad: []).beats(member(bad: Checks(rawValue: 1 << 27))), "a check of a later release")
  }

  @Test func `lets no member that only reports its paths hand a VIP back`() {
    #expect(!member(bad: .link).beats(member(bad: .files), ignoring: .paths))
  }

  @Test func `trusts a member without results, except for its paths`() {
    #expect(Grades.beforeFirstResults(isEligible: true).beats(member(bad: .ports)))
    #expect(!Grades.beforeFirstResults(isEligible: true).beats(member(bad: .link)))
    #expect(!Grades.beforeFirstResults(isEligible: false).beats(member(bad: .ports)))
  }

  @Test func `always leaves a member unbeaten`() {
    var random = SeededRandom(seed: 1)
    for _ in 0..<2_000 {
      let all = (0..<5).map { _ in member(bad: Checks(rawValue: UInt32(random.next() & random.next() & 0x7e_0603))) }
      #expect(all.contains { one in !all.contains { $0.beats(one) } })
    }
  }
}

@Suite struct `A member's grades` {
  @Test(arguments: [
    ("+", CheckHistory.Grade.good), ("+-", .unknown), ("+-+", .good), ("+----", .unknown), ("+-----", .bad),
    ("+-----+++-+++", .bad),
    ("+-----++++", .unknown), ("+-----+++++++", .good), ("--------", .unknown), ("+-----  ", .bad),
    ("+-----   ", .unknown),
  ])
  func `follow from the last rounds`(_ rounds: String, _ grade: CheckHistory.Grade) {
    var history = CheckHistory()
    for round in rounds { history.record(round == " " ? nil : round == "+", isGoodElsewhere: false) }
    #expect(history.grade == grade)
  }

  @Test func `keep their bits`() {
    var grades = Grades(bad: [.link, .certificates], good: [.requirement(0), .gateway(.v6)])
    (grades.isAvailable, grades.isDeaf, grades.contact) = (true, true, .leftAlone)
    #expect(grades.packed == 0x0040_2000_0020_0153)
    #expect(Grades(packed: grades.packed) == grades && Grades(packed: 0) == nil)
  }

  @Test func `lose the passes of their paths while the agent hangs`() {
    var own = OwnFitness()
    own.take(CheckResults(bad: [.ports, .link], good: .gateways), now: time(0))
    let grades = own.grades(in: .init(), now: time(3))
    #expect(grades.bad == [.ports, .link] && grades.good == [])
  }

  @Test func `remember a loss for a minute, and distrust the check for eight after a relapse`() {
    var own = OwnFitness()
    func grades(at seconds: Int64) -> Grades {
      own.take(CheckResults(good: .link), now: time(seconds))
      return own.grades(in: .init(), now: time(seconds))
    }
    for (start, span, trusted) in [(Int64(0), Int64(60), Checks.link), (100, 480, [])] {
      own.take(CheckResults(bad: .link), now: time(start))
      own.noteLoss(to: member(bad: []), now: time(start))
      let (during, after) = (grades(at: start + span - 1), grades(at: start + span))
      #expect(during.remembersFault && during.good == trusted)
      #expect(!after.remembersFault && after.good == .link)
    }
  }
}

@Suite struct `A failure` {
  @Test func `is a member's own while another member passes`() {
    var faults = OwnFaults(passLifetime: .seconds(3))
    let seconds = (Int64(0)..<20).filter {
      faults.follow(failing: ["p", "q"], passingElsewhere: $0 < 8 ? ["p", "r"] : [], now: time($0))
      return faults.lasting(now: time($0)) == ["p"]
    }
    #expect(seconds == [6, 7, 8, 9])
  }

  @Test func `of the uplink counts in the second round, and only after a pass`() {
    func grade(_ rounds: Bool...) -> CheckHistory.Grade { rounds.reduce(into: LossHistory()) { $0.record($1) }.grade }
    #expect(grade(true, false, true, true) == .unknown)
    #expect(grade(true, false, false) == .bad)
    #expect(grade(true, false, false, true, true, true) == .good)
    #expect(grade(false, false, false) == .good)
  }
}

@Suite struct `A check that no member passes at first` {
  private func history(_ runs: (hasPassed: Bool, count: Int)...) -> CheckHistory {
    var history = CheckHistory()
    for run in runs { for _ in 0..<run.count { history.record(run.hasPassed, isGoodElsewhere: false) } }
    return history
  }

  @Test func `turns good no sooner than on a member that has seen it fail`() {
    for passes in 1...6 { #expect(history((false, 10), (true, passes)).grade == .unknown) }
    #expect(history((false, 10), (true, 7)).grade == .good)
  }

  @Test func `may fail again if the network has worked without it`() {
    #expect(history((false, 60), (true, 600), (false, 10)).grade == .unknown)
    #expect(history((false, 10), (true, 600), (false, 10)).grade == .bad)
    #expect(history((false, 60), (true, 3_600), (false, 10)).grade == .bad)
  }
}
