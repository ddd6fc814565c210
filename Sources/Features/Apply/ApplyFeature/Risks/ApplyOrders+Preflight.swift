// The preflight of a version on the member that proposes it: the parts' risks, and those that only a bundle shows.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Primitives
internal import Settings

extension ApplyOrders {
  /// Returns warnings.
  func preflight(
    _ draft: Draft, _ proposed: ConfigurationChange, _ bundle: Bundle, _ record: ApplyRecord, _ agent: any RunningAgent
  ) async throws -> [String] {
    var (change, local): (ConfigurationChange, Configuration) = (proposed, proposed.after)
    local.localize(for: plan.node)
    if !draft.terms.isForced { change.probedVIPs = local.vips }
    // Other members may already run a version that this one does not.
    change.knownVIPs +=
      record.committed.flatMap { place.store.bundle($0.content) }.flatMap { try? parse($0.main.bytes) }?.vips ?? []
    var risks: [Risk] = []
    if draft.base == nil {
      change.keys = place.keys(of: change.after, in: bundle)
      risks = Set(plan.cluster.members.map(\.name)).subtracting(local.cluster?.members.map(\.name) ?? []).sorted().map {
        Risk(
          .memberDropped, "the running member \($0) is missing from cluster.members",
          remedy: "add it, run afloat members remove \($0) first")
      }
    }
    risks += await agent.parts.risks(of: .configuration(change))
    var warnings: [String] = MovedMembers(in: change.after, place).warnings
    // A member that catches up only repeats a committed version.
    if !record.isBehind,
      let losses: TLSLosses = TLSLosses(to: bundle, place, agent)
    {
      let found: (risks: [Risk], warnings: [String]) = losses.check(change.after, isRollback: draft.isRollback)
      (risks, warnings) = (risks + found.risks, warnings + found.warnings)
    }
    return (try draft.judge(risks) + warnings).fittingFrame
  }

  /// Only a holder has clients, so a trial without it would pass a version that fails them.
  func unreachableHolders() async throws -> [Risk] {
    func absent() -> [Risk] {
      (controls.view.elector?.vips ?? []).compactMap { vip in
        guard let holder: NodeName = vip.holder, holder != plan.node, !place.reachable.contains(holder) else {
          return nil
        }
        return Risk(
          .holderUnreachable,
          "\(holder) holds VIP \(vip.name), but its agent is unreachable, so the trial could not test the change with clients",
          remedy: "check TCP port \(plan.cluster.group.port) between \(plan.node) and \(holder)")
      }
    }
    // An agent that has just started connects within moments.
    for _ in 0..<30 where !absent().isEmpty { try await Task.sleep(for: .milliseconds(100)) }
    return absent()
  }
}

extension ApplyOrders.Draft {
  /// A rollback without a trial has the milder verdict of both columns. Joins, removals and rotations have no `--force`, so
  /// only the address of a VIP that they activate can stop them.
  func judge(_ risks: [Risk]) throws(Refusal) -> [String] {
    var judge: RiskJudge = RiskJudge(
      isRollback ? .rollback : watch == .zero ? .applyWithoutTrial : .apply, isForced: terms.isForced)
    judge.lacksOverride = terms.lacksForce == true
    _ = try judge.judge(
      risks.filter { risk in
        if base != nil { return risk.kind == .addressInUse || risk.kind == .cloudUnreadable }
        return watch != .zero || risk.kind.verdict(for: .applyWithoutTrial) != .warn
      })
    judge.isForced = true
    return try judge.judge(risks)
  }
}

extension StaticContent {
  func risks(since earlier: StaticContent?) -> [Risk] {
    var risks: [Risk] = []
    if case let closed = Set(unreadable).subtracting(earlier?.unreadable ?? []).sorted(), !closed.isEmpty {
      risks.append(
        Risk(
          .filesUnusable, "the balancer has no permission to read \(closed.shortList), so clients would get 403",
          remedy: "run `chmod a+rX` on public files and move secrets out of the static root"))
    }
    if case let outdated = outdatedCopies(since: earlier), !outdated.isEmpty {
      risks.append(
        Risk(
          .filesOutdated,
          "these compressed copies are older than their originals, yet other members would serve them: \(outdated.shortList)",
          remedy: "compress them again or delete them"))
    }
    if let root: String = emptiedRoot(since: earlier) {
      risks.append(
        Risk(
          .filesOutdated, "the static root \(root) has no files left, so clients would get 404",
          remedy: "restore its files by running afloat apply on another member"))
    }
    return risks
  }
}
