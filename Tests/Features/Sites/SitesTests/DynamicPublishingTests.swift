// The conditions under which a dynamic site writes DNS records.

import Primitives
import Sites
import Testing

private let (real, other) = (IPAddress(v4: 0xc633_6407), IPAddress(v4: 0xc000_0209))

private struct Pair {
  let home = SiteTerms(
    own: SiteID("home"), others: [SiteID("vps")], needsMajority: false, deadAfter: .seconds(1), names: [])
  let vps = SiteTerms(
    own: SiteID("vps"), others: [SiteID("home")], needsMajority: false, deadAfter: .seconds(1), names: [])
  var now = Instant(nanoseconds: 1)
  var ports: [UInt16] = [443]
  var own: OwnAddress
  var verifier = AddressVerifier(of: SiteID("home"), boot: 3, now: Instant(nanoseconds: 0))

  init(stored: IPAddress? = nil) { own = OwnAddress(stored: stored, boot: 1, now: Instant(nanoseconds: 1)) }

  var state: OwnAddress.State { own.state(home, now: now) }
  var published: IPAddress? { own.mayPublish(home, now: now) ? state.address : nil }

  mutating func talk(steps: Int = 80, isForwarded: Bool = true, isClosed: Bool = false) {
    let knock = PortKnock(port: 443, sourcePort: 50_000)
    for _ in 0..<steps {
      now = now + .milliseconds(100)
      if isForwarded { own.arrivedKnocks = [knock] }
      let hello = own.hellos(ports: ports.map { ForwardedPort($0, isHTTP: false) }, home, now: now)[0]
      let reply = verifier.receive(hello, from: Endpoint(address: real, port: 7), vps, now: now)
      if let read = reply.flatMap({ AddressMessage($0.bytes[...]) }) { own.receive(read, home, now: now) }
      guard let check = verifier.startCheck(vps, now: now) else { continue }
      if isClosed {
        verifier.finish(check, .closed(443), vps, now: now)
      } else {
        verifier.expect(ports.map { PortKnock(port: $0, sourcePort: knock.sourcePort) }, for: check, now: now)
      }
    }
  }

  mutating func lookUp(_ address: IPAddress) { own.noteLookup(address, began: now, home) }

  mutating func loseLink(lookup: IPAddress, _ fixed: OwnAddress.FixedSites) {
    now = now + .seconds(2)
    own.noteOnline(at: now, home)
    lookUp(lookup)
    own.noteProbe(fixed, began: now)
    now = now + .seconds(2)
  }
}

@Suite struct DynamicPublishingTests {
  @Test func `a failed side port is reported, and the address stays`() {
    var pair = Pair()
    pair.ports = [22, 443]
    pair.talk()
    #expect(pair.published == real && pair.own.failedSidePorts == [22])
    pair.ports = [443]
    pair.talk()
    #expect(pair.published == real && pair.own.failedSidePorts.isEmpty)
  }

  @Test func `an open port whose knocks do not arrive is never published, even with a stored address`() {
    var pair = Pair(stored: real)
    for _ in 0..<80 {
      pair.talk(steps: 1, isForwarded: false)
      #expect(pair.published == nil)
    }
    #expect(pair.state == .unreachable(real, .foreign(443)))
    pair.loseLink(lookup: other, .accepting)
    #expect(!pair.own.mayWrite(isSplit: true, pair.home, now: pair.now))
    pair.talk()
    #expect(pair.published == real)
  }

  @Test(arguments: [false, true], [OwnAddress.FixedSites.down, .accepting, .serving])
  func `a reload clears a closed port that no site can check again`(_ hasWorked: Bool, _ fixed: OwnAddress.FixedSites) {
    var pair = Pair()
    if hasWorked { pair.talk() }
    pair.talk(isClosed: true)
    let restarted = OwnAddress(stored: nil, hasWorked: pair.own.hasWorked, boot: 5, now: pair.now)
    for own in [pair.own, restarted] {
      pair.own = own
      pair.own.assumeRepair()
      pair.loseLink(lookup: real, fixed)
      #expect(pair.published == nil)
      pair.own.assumeRepair()
      pair.lookUp(real)
      #expect(pair.published == (hasWorked && fixed == .down ? real : nil))
    }
  }

  @Test func `an address that nothing confirms is not published`() {
    var pair = Pair()
    pair.talk()
    pair.now = pair.now + .seconds(2)
    pair.own.noteOnline(at: pair.now, pair.home)
    pair.own.noteProbe(.down, began: pair.now)
    pair.now = pair.now + .seconds(60)
    #expect(pair.state == .assumed(real) && pair.published == nil)
    pair.lookUp(real)
    #expect(pair.published == real)
  }

  @Test func `a site that was never confirmed writes nothing`() {
    var pair = Pair()
    pair.loseLink(lookup: real, .down)
    #expect(pair.state == .unproven && !pair.own.mayWrite(isSplit: true, pair.home, now: pair.now))
  }

  @Test(arguments: [OwnAddress.FixedSites.down, .accepting, .serving])
  func `a site without a link gives way to a living fixed site`(_ fixed: OwnAddress.FixedSites) {
    var pair = Pair(stored: real)
    pair.loseLink(lookup: real, fixed)
    #expect(pair.published == (fixed == .down ? real : nil))
    pair.talk()
    pair.loseLink(lookup: real, fixed)
    #expect(pair.published == (fixed == .serving ? nil : real))
  }

  @Test(arguments: [[], ["www"]] as [Set<String>])
  func `a fixed site that vanishes counts as down only over a working line`(_ served: Set<String>) {
    var pair = Pair(stored: real)
    pair.loseLink(lookup: real, .serving)
    pair.own.noteProbe(served.isEmpty ? .serving : .down, served: served, began: pair.now)
    #expect(pair.own.servedElsewhere == served)
    for _ in 0..<2 {
      pair.own.noteProbe(.down, began: pair.now)
      pair.own.noteOnline(at: pair.now, pair.home)
      #expect(pair.published == nil)
    }
    pair.loseLink(lookup: other, .down)
    #expect(pair.published == other)
  }

  @Test(arguments: [false, true])
  func `a new address replaces a hung site only after a takeover`(_ hasTakenOver: Bool) {
    var pair = Pair()
    pair.talk()
    if hasTakenOver { pair.loseLink(lookup: real, .accepting) }
    pair.loseLink(lookup: other, .accepting)
    #expect(pair.published == (hasTakenOver ? other : nil))
  }

  @Test func `a lookup that has contradicted a fixed site is ignored until it agrees`() {
    var pair = Pair()
    for (printed, expected) in [(other, nil), (real, other)] {
      pair.talk()
      pair.lookUp(printed)
      pair.talk()
      pair.loseLink(lookup: other, .down)
      #expect(pair.published == expected)
    }
  }

  @Test(arguments: ["10.1.2.3", "100.127.0.1", "172.31.0.1", "192.168.1.2", "192.0.0.2", "fd00::1", "192.0.2.9"])
  func `a private address or that of a fixed site is refused beside a public site`(_ text: String) throws {
    let address = try #require(IPAddress(text))
    #expect(!address.suitsDynamicSite(beside: [other]) && real.suitsDynamicSite(beside: [other]))
    #expect(address.suitsDynamicSite(beside: [IPAddress(v4: 0x0a00_0001)]))
  }
}
