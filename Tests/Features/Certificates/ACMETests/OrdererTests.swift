// Which node orders, how the others get the result, and when a node is unfit for lack of it.

import ACME
import Primitives
import Testing

@Suite("The orderer") struct OrdererTests {
  @Test("one node orders and all have the certificate", arguments: [1, 2, 3, 5]) func ordersOnce(count: Int) {
    var nodes = Nodes(count)
    nodes.run(100)
    #expect(nodes.orders.count == 1 && nodes.held.allSatisfy { $0 == 1 })
  }

  @Test("names are spread over the nodes, and each node runs four orders at most") func spreads() {
    var nodes = Nodes(3)
    nodes.names = (0..<60).map { "site\($0).example.org" }
    nodes.ordersHang = true
    for node in nodes.all { nodes.reload(node) }
    nodes.run(20)
    for node in nodes.all { #expect(nodes.orders.count { $0.node == node } == 4) }
  }

  @Test("a wildcard and its domain are ordered one after the other", arguments: [false, true]) func siblings(hang: Bool)
  {
    var nodes = Nodes(3)
    nodes.names = ["*.example.net", "example.net"]
    nodes.ordersHang = hang
    for node in nodes.all { nodes.reload(node) }
    nodes.run(30)
    #expect(nodes.orders.count == (hang ? 1 : 2))
  }

  @Test("another node renews when the orderer is dead") func takesOver() {
    var nodes = Nodes(3)
    nodes.run(5)
    nodes.schedules[nodes.orders[0].node] = nil
    nodes.now += 31 * day
    nodes.run(30)
    #expect(nodes.held == [2, 2])
  }

  @Test("an order that dies with its node is repeated within a minute") func interrupted() {
    var nodes = Nodes(3)
    nodes.ordersHang = true
    nodes.run(5)
    nodes.schedules[nodes.orders[0].node] = nil
    nodes.ordersHang = false
    nodes.run(60)
    #expect(nodes.held == [2, 2])
  }

  @Test("a slow order is not repeated while its node is reachable") func slowOrder() {
    var nodes = Nodes(3)
    nodes.ordersHang = true
    nodes.run(600)
    #expect(nodes.orders.count == 1)
  }

  @Test("a node that cannot reach the authority passes the turn on") func passesOn() {
    for index in 0..<3 {
      var nodes = Nodes(3)
      let able = nodes.all[index]
      nodes.failure = { $0 == able ? nil : OrderFailure("no route", isCounted: false) }
      nodes.run(120)
      #expect(nodes.orders.count <= 3 && !nodes.held.contains(nil))
    }
  }

  @Test("a node without peers waits an hour, and after the split the later end wins") func split() {
    var nodes = Nodes(3)
    nodes.apart = [nodes.all[0]]
    nodes.run(600)
    #expect(nodes.held == [nil, 1, 1])
    nodes.run(2 * hour)
    #expect(nodes.held == [2, 1, 1] && nodes.orders[1].at >= begin + hour)
    nodes.apart = []
    nodes.run(70)
    #expect(nodes.held == [2, 2, 2] && nodes.orders.count == 2)
  }

  @Test("an orderer that lost its disk orders nothing, and is unfit until it has the certificate") func lostDisk() {
    var nodes = Nodes(3)
    nodes.run(5)
    let node = nodes.orders[0].node
    nodes.losesCertificates = true
    nodes.boot(node)
    for _ in 0..<30 {
      nodes.run(1)
      #expect(nodes.schedules[node]?.lacking(now: nodes.now) == [site])
    }
    nodes.losesCertificates = false
    nodes.run(5)
    #expect(nodes.held == [1, 1, 1] && nodes.schedules[node]?.lacking(now: nodes.now) == [])
  }

  @Test("a certificate that nobody has, or that is on its way, makes no node unfit") func grace() {
    var nodes = Nodes(3)
    func unfit() -> Int { nodes.schedules.values.count { !$0.lacking(now: nodes.now).isEmpty } }
    (nodes.probeFault, nodes.losesCertificates) = ("closed", true)
    nodes.run(10)
    #expect(unfit() == 0)
    nodes.probeFault = nil
    for node in nodes.all { nodes.reload(node) }
    nodes.run(3)
    #expect(nodes.orders.count == 1 && unfit() == 0)
    nodes.run(5)
    #expect(unfit() == 2)
  }

  @Test("a witness neither orders nor takes keys") func witness() {
    var schedule = RenewalSchedule(node: NodeName("w")!, isStarting: true, now: begin)
    _ = schedule.configure([site: NameTerms(directory: 1, digest: 1)], voters: [NodeName("n1")!])
    let takes = schedule.offer(
      .init(notBefore: begin, notAfter: begin + day, fingerprint: 1, directory: 1), for: site, now: begin)
    let effects = schedule.step(now: begin) + schedule.step(now: begin + day)
    #expect(!takes && effects.isEmpty)
  }

  @Test("a failed order passes the turn on") func failedOrder() {
    var nodes = Nodes(3)
    nodes.failure = { _ in OrderFailure("cut off") }
    nodes.run(6 * hour)
    #expect(nodes.orders.map(\.node).sorted() == nodes.all)
  }

  @Test("the next node renews two hours after an orderer whose clock is behind") func overdue() {
    var nodes = Nodes(3)
    nodes.run(5)
    nodes.stepClock(of: nodes.orders[0].node, by: -10 * day)
    nodes.now += 31 * day
    nodes.run(2 * hour)
    #expect(nodes.orders.count == 1)
    nodes.run(9 * hour)
    #expect(nodes.orders.count == 2 && nodes.held.count { $0 == 2 } == 2)
    nodes.skews = [:]
    nodes.run(70)
    #expect(nodes.held == [2, 2, 2])
  }

  @Test("an orderer with a wrong clock leaves the renewal to the next node at once") func abstaining() {
    var nodes = Nodes(3)
    nodes.run(5)
    let first: NodeName = nodes.orders[0].node
    nodes.schedules[first]?.abstains = true
    nodes.run(1)
    nodes.now += 31 * day
    nodes.run(30)
    #expect(nodes.orders.count == 2 && nodes.orders.last?.node != first && nodes.held == [2, 2, 2])
  }

  @Test("a step of the clock does not change the wait of a node without peers", arguments: [-day, day])
  func stepped(span: Seconds) {
    var nodes = Nodes(2)
    nodes.schedules[nodes.all[1]] = nil
    nodes.run(5)
    nodes.stepClock(of: nodes.all[0], by: span)
    nodes.run(hour - 60)
    #expect(nodes.orders.isEmpty)
    nodes.run(120)
    #expect(nodes.orders.count == 1)
  }

  @Test("a late node takes a certificate that has begun by its peer's clock") func late() {
    var nodes = Nodes(2)
    nodes.run(5)
    let late: NodeName = nodes.all.first { $0 != nodes.orders[0].node }!
    nodes.now += 50 * day
    nodes.skews[late] = -50 * day
    nodes.schedules[late]?.lead = 50 * day
    nodes.run(30)
    #expect(nodes.held == [2, 2])
  }

  @Test("a node whose clock is past the certificate's end does not step in") func farAhead() {
    var nodes = Nodes(3)
    nodes.run(5)
    for node in nodes.all where node != nodes.orders[0].node { nodes.skews[node] = 60 * day }
    nodes.run(9 * hour)
    #expect(nodes.orders.count == 1)
  }

  @Test("a node that cannot store a renewal is fit until its old certificate ends") func fullDisk() {
    var nodes = Nodes(3)
    nodes.run(5)
    nodes.disksAreFull = true
    for (days, lacking) in [(31, []), (15, [site])] as [(Seconds, Set<String>)] {
      nodes.now += days * day
      nodes.run(30)
      #expect(nodes.held == [2, 2, 2] && nodes.schedules[nodes.all[0]]?.lacking(now: nodes.now) == lacking)
    }
  }

  @Test("failed DNS probes pass the turn on", arguments: 0..<3) func failedDNSProbes(index: Int) {
    var nodes = Nodes(3, byDNS: [site, "*." + site])
    let able = nodes.all[index]
    (nodes.probeFault, nodes.repaired) = ("wrong key", [able])
    nodes.run(600)
    #expect(nodes.orders.map(\.node) == [able, able])
  }

  @Test("failed DNS probes cause no order, and a reload of any node tries its repair", arguments: [1, 3])
  func repairedDNS(count: Int) {
    for index in 0..<count {
      var nodes = Nodes(count, byDNS: [site])
      nodes.probeFault = "wrong key"
      nodes.run(5 * hour)
      nodes.run(5)
      #expect(nodes.orders.isEmpty)
      nodes.repaired = [nodes.all[index]]
      nodes.reload(nodes.all[index])
      nodes.run(15)
      #expect(nodes.orders.count == 1)
    }
  }

  @Test("a wildcard and its domain are not ordered at once after a failure") func siblingsAfterFailure() {
    var nodes = Nodes(3, byDNS: [site, "*." + site])
    nodes.ordersHang = true
    nodes.run(5)
    let (first, now) = (nodes.orders[0].node, nodes.now)
    for name in nodes.names {
      nodes.schedules[first]?.finish(name, .failed(OrderFailure("busy", isCounted: false)), now: now)
    }
    nodes.run(120)
    #expect(nodes.orders.count == 2 && nodes.orders.last?.node != first)
  }

  @Test("a returning orderer waits for a peer's order with the same record") func siblingsAfterReturn() {
    for index in 0..<3 {
      var nodes = Nodes(3, byDNS: [site, "*." + site])
      nodes.ordersHang = true
      nodes.schedules[nodes.all[index]] = nil
      nodes.run(30)
      nodes.boot(nodes.all[index])
      nodes.run(30)
      #expect(nodes.orders.count == 1)
    }
  }

  @Test("a slow order is not repeated while some voter reaches its node", arguments: 0..<3) func cutLink(index: Int) {
    var nodes = Nodes(3)
    nodes.ordersHang = true
    nodes.run(5)
    nodes.cut = [nodes.orders[0].node, nodes.all[index]]
    nodes.run(300)
    #expect(nodes.orders.count == 1)
  }

  @Test("the survivor of two repeats an interrupted retry after its hour alone") func survivor() {
    var nodes = Nodes(2)
    nodes.failure = { _ in OrderFailure("caa") }
    nodes.run(60)
    nodes.ordersHang = true
    nodes.run(hour)
    nodes.schedules[nodes.orders[1].node] = nil
    (nodes.ordersHang, nodes.failure) = (false, { _ in nil })
    nodes.run(hour + 600)
    #expect(nodes.held == [3])
  }
}
