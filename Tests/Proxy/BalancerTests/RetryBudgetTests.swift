// The retry budget, which one client must not take from the others.

import Balancer
import Testing

@Suite struct `The budget of retries` {
  private func retries(_ budget: inout RetryBudget, client: UInt64) -> Bool {
    guard budget.allows(client: 1 << client) else { return false }
    budget.pay(client: 1 << client)
    return true
  }

  @Test func `leaves the others a retry while one client fails every request`() {
    var budget = RetryBudget()
    for request in 0..<10_000 {
      budget.earn(percent: 20)
      _ = retries(&budget, client: 0)
      if request % 20 == 0 { #expect(retries(&budget, client: 1 + UInt64(request / 20 % 3))) }
    }
  }

  @Test func `remembers a failure to connect however often a client waits for a writer`() {
    var state = RetryState()
    for _ in 0..<1_000 {
      _ = state.handle(.connectFailed(isRefused: true), RetryState.Facts())
      #expect(state.hasFailedToConnect)
    }
  }

  @Test(arguments: [1, 64]) func `keeps its share when all requests fail`(clients: Int) {
    var budget = RetryBudget()
    let count = (0..<10_000).count { request in
      budget.earn(percent: 20)
      return retries(&budget, client: UInt64(request % clients))
    }
    #expect((2_090...2_100 + clients).contains(count))
  }
}
