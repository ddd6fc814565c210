// Failed checks that move no flows.

import Control
import Direct
import Primitives
import Testing

struct CheckFilterTests {
  private var filter = CheckFilter()

  private mutating func see(_ servers: [ServerStatus], _ seconds: Double, isAlone: Bool = false) -> [ServerStatus] {
    let pool = PoolConfiguration(
      name: "p", balance: .roundRobin, affinity: .none, servers: [], check: .init(kind: .none))
    return filter.filter([PoolStatus(name: "p", servers: servers)], of: [pool], isAlone: isAlone, now: at(seconds))[0]
      .servers
  }

  private mutating func states(_ states: [ServerState], _ seconds: Double, isAlone: Bool = false) -> [ServerState] {
    see(states.enumerated().map { server($0 + 1, $1) }, seconds, isAlone: isAlone).map(\.state)
  }

  @Test mutating func aDrainingServerOutlastsOneFailedCheck() {
    var healthy = server(1, .drain)
    healthy.passedAt = at(1)
    _ = see([healthy], 2)
    let passes = [2.1, 4.9, 5.1].map { see([server(1, .drain)], $0)[0].passedAt != nil }
    #expect(passes == [true, true, false])
  }

  @Test mutating func aNodeThatWasCutOffKeepsItsServersUntilTheyAreChecked() {
    let seen = [
      states([.up, .backup, .down], 0), states([.down, .down, .down], 60, isAlone: true),
      states([.down, .down, .down], 61), states([.up, .down, .down], 66),
    ]
    let late = states([.up, .down, .down], 69)
    #expect(seen.allSatisfy { $0 == [.up, .backup, .down] } && late == [.up, .down, .down])
  }

  @Test mutating func aCheckThatFailsJustAfterTheReturnEmptiesNoPool() {
    _ = states([.up, .up], 0)
    _ = states([.down, .up], 10, isAlone: true)
    _ = states([.down, .up], 10.1)
    let seen = [states([.down, .down], 10.5), states([.up, .down], 15), states([.up, .down], 19)]
    #expect(seen == [[.up, .up], [.up, .up], [.up, .down]])
  }

  @Test mutating func theLastVoterBelievesItsChecksWhileOnePasses() {
    _ = states([.up, .up], 0)
    _ = states([.down, .down], 10, isAlone: true)
    let seen = [states([.up, .down], 20, isAlone: true), states([.up, .down], 21), states([.down, .down], 22)]
    #expect(seen == [[.up, .down], [.up, .down], [.down, .down]])
  }
}
