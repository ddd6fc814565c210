// A rollback during a trial fails that trial, so that the change is never committed.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Kernel
internal import Primitives

extension ApplyOrders {
  private static let abortTime = TimeSpan.seconds(20)

  /// Nil if no trial runs.
  func abortTrial(_ request: APIApplyRequest) async throws -> APIApplyAnswer? {
    _ = try await signingKeys()
    let serial = await driver.node.record.committed?.serial ?? 0
    guard await hasTrial(aborting: false) else { return nil }
    guard request.check != true else {
      return APIApplyAnswer(.checked, "a trial is running, and a rollback aborts it", serial: serial)
    }
    let deadline = Clock.monotonic + Self.abortTime
    while await hasTrial(aborting: true), Clock.monotonic < deadline { try await Task.sleep(for: .milliseconds(200)) }
    let committed = await driver.node.record.committed?.serial ?? 0
    guard committed == serial, Clock.monotonic < deadline else {
      return APIApplyAnswer(
        .unfinished, "the trial may have passed first (see afloat config list before you roll back again)",
        serial: committed)
    }
    return APIApplyAnswer(
      .unchanged, "the trial is aborted, and the members keep the previous configuration", serial: serial)
  }

  private func hasTrial(aborting: Bool) async -> Bool {
    var isFound = await driver.worker.hasTrial(abortedFrom: aborting ? plan.node : nil)
    for peer in place.reachable {
      let response = await peers.request(
        ApplyDriver.Command.runningTrial(aborts: aborting), of: peer, timeout: .seconds(2))
      if response?.decoded(as: [Bool].self) == [true] { isFound = true }
    }
    return isFound
  }
}
