// Both errors of ejection in one table: broken servers that keep their clients, and healthy servers that lose them.

import Health
import Primitives
import Testing

private func run<Balancer>(_ cell: Cell, _ balancer: Balancer) -> SimulatedSite<Balancer> {
  var site = SimulatedSite(cell, balancer, seed: StableHash.hash("\(cell)"))
  site.run()
  return site
}

@Suite struct `The table of ejection` {
  @Test(arguments: Cell.Trouble.faults) func `a broken server fails no more requests than under HAProxy`(
    fault: Cell.Trouble
  ) {
    var (ours, theirs, total) = (0, 0, 0)
    for cell in Cell.all(fault) {
      let (afloat, haproxy) = (run(cell, SimulatedAfloat(cell.pool)), run(cell, SimulatedHAProxy()))
      #expect(afloat.failed * 10 <= haproxy.failed * 12 + 100, "\(cell): \(afloat.failed) against \(haproxy.failed)")
      (ours, theirs, total) = (ours + afloat.failed, theirs + haproxy.failed, total + afloat.total)
    }
    #expect(theirs > 0)
    print("\(fault): Afloat fails \(ours) of \(total) requests, and HAProxy's rule \(theirs)")
  }

  @Test(arguments: Cell.Trouble.lookAlikes) func `a healthy server keeps its clients`(lookAlike: Cell.Trouble) {
    for cell in Cell.all(lookAlike) {
      let site = run(cell, SimulatedAfloat(cell.pool))
      #expect(!site.hasEjected && site.failed == 0, "\(cell)")
      #expect(site.balancer.controlCount <= 100, "\(cell)")
      let isOneAmongSeveral = lookAlike == .stranger && cell.addresses > 3 && cell.pool != .canary
      if isOneAmongSeveral || lookAlike != .stranger { #expect(!site.balancer.hasWarned, "\(cell)") }
    }
  }

  /// A run of bad luck at the start of the trouble cannot be told from a breakdown. That hits 2% of the 48 cells.
  @Test(arguments: [Cell.Trouble.buggyPage, .buggyStartPage])
  func `one page's bug hardly ever hands the clients to a backup`(trouble: Cell.Trouble) {
    let cells = Cell.all(trouble).filter { $0.pool == .backup }
    let ejected = cells.filter { run($0, SimulatedAfloat($0.pool)).hasEjected }
    #expect(ejected.count <= 3, "\(ejected)")
  }

  @Test(arguments: [Cell.Trouble.sessions, .allHang], [true, false])
  func `the status is not OK where nothing can be proven`(trouble: Cell.Trouble, isPatient: Bool) {
    for pool in Cell.Pool.allCases {
      var site = SimulatedSite(
        Cell(trouble: trouble, pool: pool, visitors: 1, addresses: 1, isPatient: isPatient, rate: 6),
        SimulatedAfloat(pool), seed: 1)
      site.run()
      #expect(site.balancer.warns || site.failed * 5 < site.total, "\(site.cell)")
    }
  }

  @Test func `without proof, errors that need a session eject as under HAProxy`() {
    for cell in Cell.all(.sessions) where cell.rate == 6 && !cell.hasMonitor && cell.isPatient {
      let (afloat, haproxy) = (
        run(cell, SimulatedAfloat(cell.pool, requiresProof: false)), run(cell, SimulatedHAProxy())
      )
      #expect(afloat.failed * 10 <= haproxy.failed * 12 + 100, "\(cell): \(afloat.failed) against \(haproxy.failed)")
    }
  }
}
