// `afloat dns move` in the agent: passes the command to the link's thread, and waits until the new site is active.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Logging
internal import Primitives
internal import Sites
internal import Synchronization

final class NameMover: Sendable {
  private let command = Mutex<([NameID], SiteID)?>(nil)
  private let standIns = Mutex<Set<String>>([])
  private let isBusy = Atomic(false)

  func takeCommand() -> ([NameID], SiteID)? { command.withLock { $0.take() } }

  func noteStandIns(_ names: [DNSConfiguration.Name], _ standings: [NameStanding]) {
    let found = zip(names, standings).filter { $1.candidates.contains { $0.report.isActive && $0.report.standsIn } }
    let leaders = Set(found.map(\.0.fullName))
    standIns.withLock { $0 = Set(names.filter { leaders.contains($0.leader ?? $0.fullName) }.map(\.name)) }
  }

  func move(_ request: APIDNSMoveRequest, _ keeper: SiteKeeper) async throws -> APIDNSMove {
    let (plan, shown) = try keeper.running()
    let result = try MovePreflight(plan: plan, shown: shown, standIns: standIns.withLock { $0 }).check(request)
    guard request.check != true else { return result }
    guard !result.moved.isEmpty else { return try await stored(result, keeper) }
    guard !isBusy.exchange(true, ordering: .relaxed) else {
      throw Refusal(.conflict, "another move of DNS names is in progress")
    }
    defer {
      _ = takeCommand()
      isBusy.store(false, ordering: .relaxed)
    }
    let names = Set(result.moved)
    let ids = shown.names.filter { names.contains($0.name) && $0.movingTo == nil }.map { NameID($0.fullName) }
    command.withLock { $0 = (ids, SiteID(result.to)) }
    keeper.hurry.signal()
    keeper.events.record(
      "dns_move", subject: result.to,
      cause: "\(request.by ?? "an operator") moves \(result.moved.shortList) to \(result.to)")
    try await wait(for: names, at: result.to, plan.terms, keeper)
    // The balancers and the other members follow within a step.
    try await Task.sleep(for: .milliseconds(plan.terms.moveStep.milliseconds))
    return try await stored(result, keeper)
  }

  private func stored(_ result: APIDNSMove, _ keeper: SiteKeeper) async throws -> APIDNSMove {
    if let fault = await keeper.tenures.flush() {
      throw Refusal(.notStored, "the names have moved to \(result.to), but this node \(fault)")
    }
    return result
  }

  private func wait(for names: Set<String>, at site: String, _ terms: SiteTerms, _ keeper: SiteKeeper) async throws {
    let deadline = Clock.boot + terms.deadAfter + terms.longestMove
    while true {
      try await Task.sleep(for: .milliseconds(50))
      let standIns = standIns.withLock { $0 }
      let late = try keeper.running().shown.names.filter {
        names.contains($0.name) && !$0.isSettled(at: site, standIns: standIns)
      }
      guard let first = late.first else { return }
      // The operator's next command may be the move back, which this one must not hold up.
      let hasFailed = late.allSatisfy { name in
        name.movingTo == nil && name.candidates.contains { $0.site == site && [.silent, .unfit].contains($0.health) }
      }
      guard hasFailed || Clock.boot >= deadline else { continue }
      throw Refusal(
        .timedOut, "\(site) has not become active for \(late.map(\.name).shortList): \(first.reason)",
        advice: "see `afloat dns` at each site, then repeat the command")
    }
  }
}
