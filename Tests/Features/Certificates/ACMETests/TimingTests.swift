// When orders are made: renewal, the authority's window, and the waits after failures.

import ACME
import FoundationEssentials
import Primitives
import Testing

@Suite("The timing of orders") struct TimingTests {
  @Test("a certificate is renewed with a third of its life left", arguments: [6, 45, 90] as [Seconds]) func renews(
    days: Seconds
  ) {
    var nodes = Nodes(1)
    nodes.lifetime = days * day
    nodes.run(days * day * 9 / 4)
    let allowed = (days * 24 * 3 / 5)...(days * 16 + 1)
    #expect(nodes.orders.count == 4 && nodes.gaps(in: hour).allSatisfy(allowed.contains))
  }

  @Test(
    "the authority's window counts, but leaves a tenth of the life",
    arguments: [(10, 10), (35, 35), (99, 40)] as [(Seconds, Seconds)])
  func window(start: Seconds, renewed: Seconds) {
    var nodes = Nodes(1)
    nodes.window = (begin + start * day)...(begin + start * day + hour)
    nodes.run(44 * day)
    #expect(nodes.gaps(in: day).first == renewed)
  }

  @Test("a window that is always past causes one order in six hours") func pastWindow() {
    var nodes = Nodes(1)
    nodes.window = 0...1
    nodes.run(13 * hour)
    #expect(nodes.gaps(in: hour) == [6, 6])
  }

  @Test("an early replacement wins although it ends sooner") func shorter() {
    var nodes = Nodes(3)
    nodes.lifetime = 90 * day
    nodes.run(5)
    (nodes.lifetime, nodes.window) = (45 * day, 0...1)
    nodes.run(7 * hour)
    #expect(nodes.held == [2, 2, 2])
  }

  @Test("after failures the cluster waits one hour, four hours, and then days") func backsOff() {
    var nodes = Nodes(3)
    nodes.failure = { _ in OrderFailure("caa") }
    nodes.run(54 * hour)
    #expect(nodes.gaps(in: hour) == [1, 4, 24, 24])
  }

  @Test(
    "a failed renewal is repeated ten times before a short-lived certificate expires",
    arguments: [24, 160] as [Seconds])
  func shortLived(hours: Seconds) {
    var nodes = Nodes(1)
    nodes.lifetime = hours * hour
    nodes.run(60)
    nodes.failure = { _ in OrderFailure("caa") }
    nodes.run(hours * hour - 120)
    #expect(nodes.orders.count > 11 && nodes.gaps(in: 60).allSatisfy { $0 >= 15 })
  }

  @Test(
    "Retry-After lengthens the wait, up to a week",
    arguments: [(5, 1), (9 * hour, 9), (.max, 168), (.min, 1)] as [(Seconds, Seconds)])
  func retryAfter(asked: Seconds, hours: Seconds) {
    var nodes = Nodes(1)
    nodes.failure = { _ in OrderFailure("rateLimited", retryAfter: asked) }
    nodes.run(8 * day)
    #expect(nodes.gaps(in: hour).first == hours)
  }

  @Test("an order is repeated soon after a crash, and a crash loop backs off") func crash() throws {
    var nodes = Nodes(1)
    let node = nodes.all[0]
    nodes.ordersHang = true
    while nodes.now < begin + 6 * hour {
      nodes.run(2)
      nodes.now += 8
      let (attempt, now) = (try #require(nodes.schedules[node]?.attempts[site]), nodes.now)
      nodes.boot(node)
      nodes.schedules[node]?.merge(attempt, of: site, now: now)
    }
    #expect(nodes.gaps(in: 1) == [10, 60, 300, hour, 4 * hour])
  }

  @Test("a name that fails its probe is ordered daily, and within five minutes of its repair") func probeFails() {
    var nodes = Nodes(1)
    (nodes.probeFault, nodes.failure) = ("no address", { _ in OrderFailure("dns") })
    nodes.run(100)
    #expect(nodes.orders.isEmpty)
    nodes.run(48 * hour + 1_800)
    #expect(nodes.gaps(in: hour) == [24, 24])
    (nodes.probeFault, nodes.failure) = (nil, { _ in nil })
    nodes.run(301)
    #expect(nodes.held == [4])
  }

  @Test("another directory gives one new certificate, also when the nodes reload one by one") func directory() {
    var nodes = Nodes(3)
    nodes.run(5)
    (nodes.terms, nodes.lifetime) = (NameTerms(directory: 2, digest: 2), 6 * day)
    for node in nodes.all {
      nodes.reload(node)
      nodes.run(30)
    }
    #expect(nodes.held == [2, 2, 2])
  }

  @Test("a certificate that has ended on arrival is a failure") func endedOnArrival() {
    var nodes = Nodes(1)
    nodes.lifetime = 0
    nodes.run(6 * hour)
    #expect(nodes.gaps(in: hour) == [1, 4] && nodes.held == [nil])
  }

  @Test("a failure under a clock that was years ahead holds nothing up") func clock() {
    var nodes = Nodes(3)
    nodes.now += 1_000 * day
    nodes.failure = { _ in OrderFailure("expired") }
    nodes.run(20)
    (nodes.now, nodes.failure) = (begin, { _ in nil })
    for node in nodes.all { _ = nodes.schedules[node]?.clockStepped(by: -1_000 * day - 20, now: begin) }
    nodes.run(20)
    #expect(nodes.held == [2, 2, 2])
  }

  @Test("the wait after a failure keeps its length when the clock is set back") func setBack() {
    var nodes = Nodes(1)
    nodes.failure = { _ in OrderFailure("refused") }
    nodes.run(20)
    nodes.stepClock(of: nodes.all[0], by: -10 * hour)
    nodes.run(hour - 60)
    #expect(nodes.orders.count == 1)
    nodes.run(120)
    #expect(nodes.orders.count == 2)
  }

  @Test("a certificate that starts days ahead replaces nothing") func early() {
    var nodes = Nodes(3)
    nodes.run(5)
    nodes.now += 31 * day
    nodes.startsAfter = 20 * day
    nodes.run(2 * hour)
    #expect(nodes.orders.count == 3 && nodes.held == [1, 1, 1])
  }

  @Test("a renewal that is requested on any node outlasts a failure, and happens once", arguments: 0..<3)
  func requested(index: Int) {
    var nodes = Nodes(3)
    nodes.run(5)
    let (node, now) = (nodes.all[index], nodes.now)
    _ = nodes.schedules[node]?.renew(site, now: now)
    nodes.failure = { _ in OrderFailure("caa") }
    nodes.run(60)
    #expect(nodes.orders.count == 2 && nodes.held == [1, 1, 1])
    nodes.failure = { _ in nil }
    nodes.run(9 * hour)
    #expect(nodes.held == [3, 3, 3])
  }

  @Test("a requested renewal outlasts a change of settings") func requestedBeforeReload() {
    var nodes = Nodes(1)
    nodes.run(5)
    let (node, now) = (nodes.all[0], nodes.now)
    _ = nodes.schedules[node]?.renew(site, now: now)
    nodes.terms.digest = 2
    nodes.reload(node)
    nodes.run(60)
    #expect(nodes.held == [2])
  }

  @Test("a requested renewal replaces a certificate with the same dates") func equalDates() {
    var nodes = Nodes(3)
    let old = IssuedCertificate(notBefore: begin, notAfter: begin + nodes.lifetime, fingerprint: 99, directory: 1)
    for node in nodes.all { _ = nodes.schedules[node]?.offer(old, for: site, now: begin) }
    let node = nodes.all[0]
    _ = nodes.schedules[node]?.renew(site, now: begin)
    for _ in 0..<30 {
      nodes.startsAfter = begin - nodes.now
      nodes.run(1)
    }
    #expect(nodes.held == [1, 1, 1])
  }
}
