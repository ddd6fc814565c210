// The rule by which the balancer's own errors fail a trial.

import ApplyFeature
import Control
import Testing

@Suite struct `The error rate of a trial` {
  func count(_ requests: UInt64, errors: UInt64) -> ErrorRate.Count {
    let listener = ListenerFigures(
      name: "web", connections: 0, accepted: 1, requests: requests, refused: 0, splicedBytes: 0,
      traffic: TrafficFigures(),
      endings: ["no_server": errors, "left_waiting": 500])
    return ErrorRate.Count(BalancerFigures(taken: 0, listeners: [listener]))
  }

  @Test func `jumps only above the share of before`() {
    let calm = ErrorRate(from: count(1_000, errors: 0), to: count(2_000, errors: 0))
    #expect(calm.jump(to: count(2_010, errors: 9)) == nil)
    #expect(calm.jump(to: count(12_000, errors: 100)) == nil)
    #expect(calm.jump(to: count(3_000, errors: 100)) != nil)
    #expect(calm.doubt(about: count(2_002, errors: 2)) == nil && calm.doubt(about: count(2_004, errors: 3)) == nil)
    #expect(calm.doubt(about: count(2_003, errors: 3)) != nil)
    let young = ErrorRate(from: count(4, errors: 0), to: count(4, errors: 0))
    #expect(young.doubt(about: count(7, errors: 3)) != nil)
    let outage = ErrorRate(from: count(1_000, errors: 0), to: count(2_000, errors: 1_000))
    #expect(outage.jump(to: count(9_000, errors: 8_000)) == nil)
  }

  @Test func `jumps for a tenth of refusals only where refusals were rare`() {
    func counted(_ requests: UInt64, refused: UInt64) -> ErrorRate.Count {
      let listener = ListenerFigures(
        name: "web", connections: 0, accepted: 1, requests: requests, refused: refused, splicedBytes: 0,
        traffic: TrafficFigures(), endings: [:])
      return ErrorRate.Count(BalancerFigures(taken: 0, listeners: [listener]))
    }
    for usual: UInt64 in [0, 30] {
      let rate = ErrorRate(from: counted(0, refused: 0), to: counted(1_000, refused: usual), countsRefusals: true)
      let jumps = rate.jump(to: counted(2_000, refused: usual + 100)) != nil
      #expect(jumps == (usual == 0))
    }
  }
}
