// The laws of merging registers, on histories from seeds.

import Primitives
import Testing
import Zone

@Suite struct ZoneRegisterTests {
  func stamp(_ time: Int64) -> WriteStamp { WriteStamp(time: time, author: NodeName("n1")!) }

  func record(_ number: UInt64, at time: Int64, label: String = "app") -> ServerRecord {
    ServerRecord(
      serial: Serial(bytes: [UInt8(number)]), name: NodeName("web-\(number % 40)")!, labels: [label],
      address: IPAddress("192.0.2.\(number)")!, facts: .init(version: "1", boot: "b", keyIDs: []), stamp(time))
  }

  func merged(_ parts: [RegisterPart]) -> ZoneRegister { parts.reduce(into: ZoneRegister()) { $0.merge($1) } }

  @Test(arguments: UInt64(1)...20) func orderRepetitionAndGroupingDoNotMatter(seed: UInt64) {
    var random = SeededRandom(seed: seed)
    var register = ZoneRegister()
    var parts: [RegisterPart] = []
    for step in 0..<120 {
      let time = Int64(random.below(1 << 60))
      var one = record(random.below(60), at: time, label: "l\(step)")
      if let known = register.records[one.serial], random.chance(2, in: 3) {
        one = known
        one.labels.set(["l\(step)"], stamp(time))
      }
      var part = random.chance(1, in: 8) ? register.ending([one.name], at: time) : RegisterPart(records: [one])
      part.round = Int(random.below(9))
      let before = register
      register.merge(part)
      #expect((before == register) == (before.digest == register.digest))
      parts.append(part)
    }
    #expect(merged((parts + parts).shuffled(using: &random)) == register)
    #expect(merged([merged(Array(parts[60...])).whole, merged(Array(parts[..<60])).whole]) == register)
    #expect(merged(register.whole.pieces) == register)
  }

  @Test func theEarlierJoinHasTheNameAndForgettingEndsBoth() {
    let (early, late) = (record(41, at: 1), record(1, at: 2))
    let both = RegisterPart(records: [late, early])
    #expect(merged([both]).servers == [early])
    #expect(merged([merged([both]).ending([early.name], at: 0), both]).records.isEmpty)
  }

  @Test func aWriteThatIsRepeatedAfterACrashWithASlowClockStillMerges() {
    var base = record(1, at: 1)
    base.labels.set(["ahead"], stamp(1 << 60))
    let parts = [5, 6].map { (time: Int64) in
      var next = base
      next.labels.set(["l\(time)"], stamp(time))
      #expect(next.labels.stamp > base.labels.stamp)
      return RegisterPart(records: [next])
    }
    #expect(merged(parts) == merged(parts.reversed()))
  }
}
