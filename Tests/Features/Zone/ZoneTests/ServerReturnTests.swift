// Servers that `forget_after` has removed: who may return, and who never does.

import Intents
import Primitives
import Testing
import Zone

private let day: Int64 = 86_400_000_000_000

@Suite final class ServerReturnTests {
  let now: Instant = Instant(nanoseconds: 0)
  let name: NodeName = NodeName("s1")!
  let serial: Serial = Serial(bytes: [1])
  let home: IPAddress = IPAddress("192.0.2.1")!
  let facts: ServerFacts = ServerFacts(version: "1", boot: "b", keyIDs: ["k1"])
  var desk: ZoneDesk = ServerReturnTests.desk("n1")

  static func desk(_ node: String, _ register: ZoneRegister = ZoneRegister()) -> ZoneDesk {
    var desk: ZoneDesk = ZoneDesk(
      node: NodeName(node)!, register: register, reserved: .init(names: [], addresses: []), now: Instant(nanoseconds: 0)
    )
    desk.rejoin = RejoinTerms(span: .nanoseconds(7 * day), keyID: "k1")
    return desk
  }

  init() throws { try join("s1", serial: 1, from: home) }

  func join(_ name: String, serial: UInt8, from address: IPAddress, nonce: String = "") throws {
    try desk.join(
      NodeName(name)!, serial: Serial(bytes: [serial]),
      by: Invitation(round: 0, end: .max, nonce: nonce, labels: ["app"]),
      from: address, facts, now: now, unixNow: 1)
  }

  func drain(isLeaving: Bool = false) throws {
    var record: ServerRecord = try #require(desk.register[name])
    var drain: DrainIntent = DrainIntent(reason: "a new disk", sinceUnixNanoseconds: 2, by: "root@n1")
    if isLeaving { drain.owner = .leave }
    record.drain.set(drain, WriteStamp(time: 2, author: name))
    desk.merge(RegisterPart(records: [record]), now: now)
  }

  func expire() { desk.merge(desk.expiring([name], unixNow: day), now: now) }

  /// Nil if the server is admitted.
  func call(from address: IPAddress? = nil, at time: Int64 = 2 * day) -> Dismissal? {
    do {
      try desk.readmit(name, serial: serial, from: address ?? home, facts, now: now, unixNow: time)
      try desk.greet(name, serial: serial, on: LineID(1), from: address ?? home, facts, now: now, unixNow: time)
      return nil
    } catch { return error }
  }

  @Test func aServerReturnsWithItsLabelsAndItsDrain() throws {
    try drain()
    expire()
    #expect(desk.register[name] == nil && desk.register.count == 0 && desk.roster[serial] == nil)
    #expect(desk.keptKeys(unixNow: day).map(\.end) == [8 * day])
    #expect(desk.invalidKeys(unixNow: 8 * day - 1).isEmpty)
    #expect(call(at: 8 * day - 1) == nil)
    let record: ServerRecord = try #require(desk.register[name])
    #expect(
      record.labels.value == ["app"] && record.drain.value?.reason == "a new disk" && record.address.value == home)
    #expect(desk.keptKeys(unixNow: day).isEmpty && desk.lockedOut(now: now).isEmpty)
  }

  @Test func aMissedRunOutlastsTheReturnAndARelayThatDropsIt() throws {
    expire()
    var record: ServerRecord = try #require(desk.register.knownRecord(of: name))
    let (before, digest): (ServerRecord, UInt64) = (record, desk.register.digest)
    record.setMissedRun("a run", WriteStamp(time: day + 1, author: name))
    desk.merge(RegisterPart(records: [record, before]), now: now)
    #expect(desk.register.digest != digest && call() == nil && desk.register[name]?.missedRun == "a run")
    var returned: ServerRecord = try #require(desk.register[name])
    returned.setMissedRun(nil, WriteStamp(time: 3 * day, author: name))
    desk.merge(RegisterPart(records: [returned, record]), now: now)
    #expect(desk.register[name]?.missedRun == nil)
  }

  @Test func aGreetingAloneNeverAdmitsAKeptKey() {
    expire()
    #expect(throws: Dismissal.unknown) {
      try self.desk.greet(
        self.name, serial: self.serial, on: LineID(1), from: self.home, self.facts, now: self.now, unixNow: day)
    }
  }

  @Test func itReturnsOnlyFromItsLastAddressWhileThatIsFree() throws {
    expire()
    #expect(call(from: IPAddress("192.0.2.2")!) == .lockedOut(.otherAddress(home)))
    desk.reserved.addresses = [home]
    #expect(call() == .lockedOut(.addressTaken))
    desk.reserved = .init(names: [NodeName("S1")!], addresses: [])
    #expect(call() == .lockedOut(.nameTaken))
    desk.reserved.names = []
    try join("s2", serial: 2, from: home)
    #expect(call() == .lockedOut(.addressTaken) && desk.register[name] == nil)
    desk.merge(desk.register.ending([NodeName("s2")!], at: day), now: now)
    #expect(call() == nil)
  }

  @Test(
    arguments: [
      (7, "k1", 8), (1, "k1", 2), (30, "k1", 8), (7, "k2", 2), (0, "k1", 2),
    ] as [(Int64, String, Int64)])
  func timeASettingOrARotationEndsTheKeyForGood(days: Int64, keyID: String, at: Int64) {
    expire()
    let usual: RejoinTerms? = desk.rejoin
    desk.rejoin = days == 0 ? nil : RejoinTerms(span: .nanoseconds(days * day), keyID: keyID)
    #expect(call(at: at * day) == .lockedOut(.keyExpired) && desk.keptKeys(unixNow: at * day).isEmpty)
    desk.merge(desk.ending(keptKeys: desk.invalidKeys(unixNow: at * day), unixNow: day), now: now)
    desk.rejoin = usual
    #expect(call(at: day) == .lockedOut(.keyExpired) && desk.register.kept.isEmpty)
  }

  @Test(arguments: ["s1", "S1"])
  func aNewMachineOfItsNameRevokesTheKey(other: String) throws {
    try drain()
    expire()
    try join(other, serial: 2, from: IPAddress("192.0.2.2")!)
    #expect(desk.register[NodeName(other)!]?.drain.value == nil)
    desk.merge(desk.register.ending([NodeName(other)!], at: day), now: now)
    #expect(call() == .forgotten)
  }

  @Test func aReplacementInheritsTheDrain() throws {
    try drain()
    expire()
    try join("s1", serial: 2, from: home, nonce: Invitation.nonce(replacing: serial))
    #expect(desk.register[name]?.drain.value?.reason == "a new disk" && call() == .forgotten)
  }

  @Test func aServerThatWasLeavingKeepsNoKey() throws {
    try drain(isLeaving: true)
    expire()
    #expect(call() == .forgotten && desk.lockedOut(now: now).isEmpty)
  }

  @Test(arguments: [false, true])
  func aRevocationBeatsAReturnOnTheOtherSideOfAPartition(returnsFirst: Bool) {
    expire()
    var other: ZoneDesk = Self.desk("n2", desk.register)
    other.merge(other.revoking([name], now: now, unixNow: returnsFirst ? 3 * day : day), now: now)
    #expect(call() == nil)
    let own: RegisterPart = desk.register.whole
    desk.merge(other.register.whole, now: now)
    other.merge(own, now: now)
    #expect(call() == .forgotten && desk.register == other.register)
  }

  @Test func withoutTheSettingACallerIsNamedUntilItStopsOrIsForgotten() {
    desk.rejoin = nil
    expire()
    #expect(desk.lockedOut(now: now).isEmpty, "a terminated machine never calls")
    #expect(call() == .lockedOut(.keyExpired) && desk.lockedOut(now: now).values.map(\.name) == [name])
    #expect(desk.lockedOut(now: now + ZoneTiming.lockOutMemory).isEmpty)
    let before: RegisterPart = desk.register.whole
    desk.merge(desk.revoking([name], now: now, unixNow: 1), now: now)
    desk.merge(before, now: now)
    #expect(call() == .forgotten && desk.lockedOut(now: now).isEmpty)
  }

  @Test func aRegisterWithAKeptKeySurvivesTheDisk() {
    expire()
    var read: ZoneRegister = ZoneRegister()
    read.merge(desk.register.whole)
    #expect(read == desk.register && read.kept.count == 1)
  }
}
