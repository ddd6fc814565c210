// The rule by which requests without a response, or without admission, fail a trial.

import ApplyFeature
import Control
import Testing

struct LostSuccessesTests {
  private func figures(_ requests: UInt64, responses: UInt64, admitted: UInt64) -> BalancerFigures {
    var traffic = TrafficFigures()
    traffic.responses[1] = responses
    var listener = ListenerFigures(
      name: "web", connections: 0, accepted: 1, requests: requests, refused: 0, splicedBytes: 0, traffic: traffic,
      endings: [:])
    listener.auth = ["admitted": admitted, "denied": responses - admitted]
    return BalancerFigures(taken: 0, listeners: [listener])
  }

  private func watch(_ second: BalancerFigures) -> LostSuccesses {
    LostSuccesses(
      from: figures(0, responses: 0, admitted: 0), to: second, pools: [], listeners: ["web"], signIns: ["web"])
  }

  @Test func `silence and refusals count only where requests succeeded before`() {
    let healthy = watch(figures(10, responses: 10, admitted: 10))
    #expect(healthy.problem(figures(20, responses: 10, admitted: 10)) == nil)
    #expect(healthy.problem(figures(60, responses: 40, admitted: 30)) == nil)
    #expect(healthy.problem(figures(60, responses: 11, admitted: 11))?.contains("responded to only 1 of 50") == true)
    #expect(healthy.problem(figures(60, responses: 60, admitted: 10))?.contains("admitted only 0 of 50") == true)
    #expect(watch(figures(10, responses: 0, admitted: 0)).problem(figures(60, responses: 0, admitted: 0)) == nil)
  }
}
