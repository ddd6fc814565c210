// One desk with three servers: refusals, silence and copies. The simulator covers several desks together.

import Primitives
import Testing
import Zone

@Suite final class ZoneDeskTests {
  var now = Instant(nanoseconds: 0)
  var desk = ZoneDesk(
    node: NodeName("s9")!, register: ZoneRegister(),
    reserved: .init(names: [NodeName("s9")!], addresses: [IPAddress("192.0.2.9")!]), now: Instant(nanoseconds: 0))

  init() throws {
    var part = RegisterPart()
    part.round = 2
    desk.merge(part, now: now)
    for server: UInt8 in 1...3 {
      try join(server, from: server)
      try greet(server, from: server)
    }
  }

  func name(_ server: UInt8) -> NodeName { NodeName("s\(server)")! }
  func address(_ host: UInt8) -> IPAddress { IPAddress("192.0.2.\(host)")! }
  func state(_ server: UInt8) -> ServerLife.Contact? { desk.roster[Serial(bytes: [server])]?.contact }

  func join(_ server: UInt8, from host: UInt8, round: Int = 2, end: Int64 = 9) throws {
    try desk.join(
      name(server), serial: Serial(bytes: [server]), by: Invitation(round: round, end: end, nonce: "", labels: []),
      from: address(host), ServerFacts(version: "1", boot: "b", keyIDs: []), now: now, unixNow: 1)
  }

  func greet(_ server: UInt8, from host: UInt8, boot: String = "b") throws {
    try desk.greet(
      name(server), serial: Serial(bytes: [server]), on: LineID(UInt64(host)), from: address(host),
      ServerFacts(version: "1", boot: boot, keyIDs: []), now: now, unixNow: 1)
  }

  func pass(_ seconds: Int, hearing servers: [UInt8]) {
    for _ in 0..<4 * seconds {
      now = now + ZoneTiming.sweep
      for server in servers { desk.hear(Serial(bytes: [server]), on: LineID(UInt64(server)), now: now) }
      desk.sweep(now: now)
    }
  }

  @Test func refusalsSayWhy() throws {
    #expect(throws: Dismissal.invitationRevoked) { try self.join(4, from: 4, round: 1) }
    #expect(throws: Dismissal.invitationOver) { try self.join(4, from: 4, end: 0) }
    #expect(throws: Dismissal.nameOfCore(name(9))) { try self.join(9, from: 4) }
    #expect(throws: Dismissal.addressOfCore(address(9))) { try self.join(4, from: 9) }
    #expect(throws: Dismissal.addressTaken(address(1), name(1))) { try self.join(4, from: 1) }
    #expect(throws: Dismissal.unknown) { try self.greet(4, from: 4) }
    #expect(throws: Dismissal.unsound) { try self.greet(1, from: 1, boot: "\n") }
    for boot in 0..<20 { try greet(1, from: 1, boot: "\(boot)") }
    #expect(throws: Dismissal.tooFast) { try self.greet(1, from: 1) }
  }

  @Test func aServerThatBecomesACoreMemberIsToldSoUntilItIsForgotten() {
    desk.reserved.names.insert(name(1))
    #expect(throws: Dismissal.promoted(name(1))) { try self.greet(1, from: 1) }
    desk.merge(desk.register.ending([name(1)], at: 1), now: now)
    #expect(throws: Dismissal.forgotten) { try self.greet(1, from: 1) }
  }

  @Test func oneAddressCannotFillTheRegister() throws {
    for server: UInt8 in 10..<30 {
      try join(server, from: 4)
      pass(9, hearing: [1, 2, 3])
    }
    #expect(throws: Dismissal.tooManyJoins) { try self.join(30, from: 4) }
    try join(30, from: 5)
  }

  @Test func onlyTheNewestEndsAreKept() throws {
    var register = desk.register
    var part = register.ending([name(1)], at: 1)
    for number in 1...ZoneRegister.maximumEndedCount {
      var end = part.ended[0]
      (end.serial, end.time) = (Serial(bytes: "end \(number)".utf8), 2)
      part.ended.append(end)
    }
    register.merge(part)
    #expect(register.count == 2 && register.whole.ended.map(\.time) == Array(repeating: 2, count: 10_000))
  }

  @Test func aDeadServerIsShownThenTakenOutAndLosesItsAddressToAnHeir() throws {
    pass(3, hearing: [2, 3])
    #expect(state(1) == .silent)
    pass(1, hearing: [2, 3])
    #expect(state(1) == .out)
    try join(4, from: 1)
    #expect(desk.register[name(1)]?.address.value == nil)
  }

  @Test func aStallOrMassSilenceTakesNobodyOut() {
    now = now + .seconds(5)
    pass(7, hearing: [2, 3])
    #expect(state(1) == .heard)
    pass(1, hearing: [1, 2, 3])
    pass(30, hearing: [3])
    #expect(desk.roster.mostAreSilent && desk.roster.verdicts.out.isEmpty)
    pass(600, hearing: [])
    #expect(desk.roster.mostAreSilent && desk.roster.verdicts.out.isEmpty)
    // The guard counts only recent losses.
    pass(21, hearing: [3])
    #expect(!desk.roster.mostAreSilent && desk.roster.verdicts.out.count == 2)
  }

  @Test func aKnownCopyWaitsLongerThanAServerThatHasMoved() throws {
    #expect(throws: Dismissal.twin(address(1))) { try self.greet(1, from: 11) }
    #expect(throws: Dismissal.twin(address(2))) { try self.greet(2, from: 12) }
    pass(3, hearing: [1, 3])
    try greet(2, from: 12)
    pass(599, hearing: [3])
    #expect(throws: Dismissal.twin(address(1))) { try self.greet(1, from: 11) }
    pass(1, hearing: [3])
    try greet(1, from: 11)
  }

  /// A second member, which has the register and has never heard s1. It moves s1 to the address 11.
  func peerThatMoves() throws -> ZoneDesk {
    var peer = ZoneDesk(node: name(8), register: desk.register, reserved: desk.reserved, now: Instant(nanoseconds: 0))
    for sweep: Int64 in 1...36 { peer.sweep(now: Instant(nanoseconds: 0) + ZoneTiming.sweep * sweep) }
    try greet(at: &peer, from: 11)
    return peer
  }

  func greet(at peer: inout ZoneDesk, from host: UInt8) throws {
    try peer.greet(
      name(1), serial: Serial(bytes: [1]), on: LineID(UInt64(host)), from: address(host),
      ServerFacts(version: "1", boot: "b", keyIDs: []), now: now, unixNow: 2)
  }

  @Test func aMemberThatHearsTheServerUndoesAMoveAndThePeerDoesNotRepeatIt() throws {
    pass(9, hearing: [1, 2, 3])
    var peer = try peerThatMoves()
    desk.merge(peer.register.whole, now: now)
    peer.merge(desk.register.whole, now: now)
    #expect(peer.register == desk.register && desk.register[name(1)]?.address.value == address(1))
    #expect(desk.line(of: Serial(bytes: [1])) == LineID(1))
    #expect(peer.takeEffects().contains(.dismiss(LineID(11), .heardElsewhere(address(1)))))
    for _ in 0..<599 {
      pass(1, hearing: [1, 2, 3])
      peer.sweep(now: now)
    }
    #expect(throws: Dismissal.heardElsewhere(address(1))) { try self.greet(at: &peer, from: 11) }
    pass(1, hearing: [1, 2, 3])
    try greet(at: &peer, from: 11)
  }

  @Test(arguments: [0, 2])
  func aServerThatHasReallyMovedIsFollowed(secondsSinceItsLastReport seconds: Int) throws {
    pass(9, hearing: [1, 2, 3])
    pass(seconds, hearing: [2, 3])
    var peer = try peerThatMoves()
    desk.merge(peer.register.whole, now: now)
    #expect(desk.register[name(1)]?.address.value == address(seconds == 0 ? 1 : 11))
    peer.merge(desk.register.whole, now: now)
    pass(3, hearing: [2, 3])
    try greet(1, from: 11)
    peer.merge(desk.register.whole, now: now)
    try greet(at: &peer, from: 11)
  }

  @Test func manyEventsBecomeOneSummary() {
    var summary = EventSummary<Int>()
    let told = (1...16).filter { summary.tells(0, of: "s\($0)", now: now) }
    let words = summary.takeSummaries(now: now + .seconds(5)).map(\.words)
    #expect(told.count == 10 && words == ["6 more: s11, s12, s13, s14, s15, …"])
  }
}
