// The lifetimes of pins, and their copies between members.

import Control
import Direct
import Primitives
import Testing

struct PinTests {
  @Test func aDelayedCopyDoesNotHideTheEnd() {
    let merged = pin(1, 5.1, isCopy: true).merged(with: pin(1, 5, .closed, isCopy: true), now: at(6))
    #expect(merged.phase == .closed && merged.isCopy)
  }

  /// The table contradicts all pins but those to server 1.
  let layout = Scene([server(1), server(2, .drain), server(3, .maint)]).layout
  var tracker = PinTracker()

  mutating func scan(_ pin: Pin, _ seconds: Double, isUDP: Bool = false) -> PinTracker.Scan {
    tracker.scan([(flow(isUDP: isUDP), pin)], layout: layout, now: at(seconds))
  }

  @Test(arguments: [
    (pin(1, 0), true, 60.0), (pin(1, 0), false, 86_400), (pin(1, 0, .closed), false, 10),
    (pin(1, 0, .tentative), false, 10),
    (pin(2, 0, .closed), false, 120),
  ])
  mutating func idlePinsExpire(pin: Pin, isUDP: Bool, seconds: Double) {
    let counts = [seconds - 1, seconds].map { scan(pin, $0, isUDP: isUDP).expired.count }
    #expect(counts == [0, 1])
  }

  @Test(arguments: [
    (pin(2, 0), 599.0, true), (pin(2, 0), 600, false), (pin(2, 0, isCopy: true), 1, true),
    (pin(2, 0, .closed), 1, true),
    (pin(2, 0, .closed), 2, false), (pin(1, 0, .closed), 0, false), (pin(3, 0), 0, false),
  ])
  mutating func drainsWaitForLiveFlows(pin: Pin, seconds: Double, isLive: Bool) {
    let flows = scan(pin, seconds).flows
    #expect(flows == (isLive ? ["p": ["s2": 1]] : [:]))
  }

  @Test mutating func aPinIsCopiedWhenNewOutdatedOrChanged() {
    let steps = [
      (pin(1, 0, .tentative), 0.0), (pin(1, 1), 1), (pin(1, 2), 2), (pin(1, 2), 200), (pin(1, 2), 400),
      (pin(1, 401, .closed), 401), (pin(2, 402, isCopy: true), 402),
    ]
    let counts = steps.map { scan($0, $1).copies.count }
    #expect(counts == [0, 1, 0, 1, 0, 1, 0])
  }

  @Test mutating func routineCopiesLeaveRoomForUrgentOnes() {
    let pins = (0..<10_000).map { (flow: flow($0), pin: pin($0 < 5_000 ? 1 : 2, 0)) }
    let rounds = (0..<6).map { _ in tracker.scan(pins, layout: layout, now: at(1)).copies.count }
    #expect(rounds == [6_024, 3_976, 0, 0, 0, 0])
    var backlog = PinBacklog(pins, layout: layout)
    let first = backlog.next() + backlog.next()
    #expect(first.starts(with: pins[5_000...].map(\.flow)) && !backlog.hasUrgent)
    let rest = backlog.next()
    #expect(Set(first + rest).count == pins.count && backlog.isEmpty)
  }

  @Test mutating func endedFlowsDoNotDelayAnUrgentCopy() {
    _ = tracker.scan((0..<5_000).map { (flow($0), pin(2, 0)) }, layout: layout, now: at(0))
    let pins = (0...5_000).map { (flow: flow($0), pin: pin(2, 1, $0 < 5_000 ? .closed : .established)) }
    let scan = tracker.scan(pins, layout: layout, now: at(1))
    #expect(scan.copies.first?.flow == flow(5_000) && scan.isBehind)
  }

  @Test mutating func onlyALastingLagIsReported() {
    let pins = (0..<33_000).map { (flow: flow($0), pin: pin(2, 0)) }
    let lags = [0, 3, 4].map { tracker.scan(pins, layout: layout, now: at($0)).lagging }
    #expect(lags == [nil, .urgent, nil])
  }

  @Test func aCopyReplacesAStalePinButNoneInUse() {
    let copy = pin(2, 10, isCopy: true)
    #expect(pin(1, 5).merged(with: copy, now: at(10)) == copy)
    #expect(pin(1, 9.5).merged(with: copy, now: at(10)) == pin(1, 9.5))
    #expect(pin(1, 11).merged(with: copy, now: at(20)) == pin(1, 11))
    #expect(pin(2, 9.5, .closed, isCopy: true).merged(with: copy, now: at(10)) == copy)
    #expect(pin(2, 11, .tentative).merged(with: copy, now: at(11)) == pin(2, 11))
  }

  @Test mutating func aFlowThatClosesDuringAMoveEndsOnBothMembers() throws {
    let stored = tracker.receive(pin(1, 5.1, isCopy: true), of: flow(), own: pin(1, 5, .closed), now: at(6))
    let sent = scan(try #require(stored), 6).copies
    #expect(sent.map { pin(1, 5.1).merged(with: $0.pin, now: at(6)).phase } == [.closed])
  }

  @Test func batchesFitIntoFramesAndCarryAges() throws {
    let widest = Flow(words: ArraySlice(repeating: .max, count: 5))
    let batches = PinBatch.batches(of: Array(repeating: (widest, pin(1, 900)), count: 600), now: at(1_000))
    #expect(try MessageCoding.encode(batches[0]).count < 60_000)
    let received = try batches.flatMap {
      try MessageCoding.decode(PinBatch.self, from: MessageCoding.encode($0)).pins(now: at(30))
    }
    #expect(received.count == 600 && received.allSatisfy { $0 == (widest, pin(1, -70, isCopy: true)) })
  }

  @Test func malformedCopiesAreIgnored() throws {
    let words: [UInt64] = [0, 0, 0, 0, 0, 1, 1 << 63, 0, 7]
    #expect(
      try MessageCoding.decode(PinBatch.self, from: MessageCoding.encode(["words": words])).pins(now: at(1)).isEmpty)
  }
}
