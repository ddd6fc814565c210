// Fresh reads before commands. The last ones may be five minutes old, and know nothing of a new address.

internal import APIModel
internal import AgentKit
internal import Cloud
internal import CloudClient
internal import Control
internal import Dispatch
internal import Kernel
internal import Primitives
internal import Settings

extension CloudController {
  private static let readTimeout = TimeSpan.seconds(10)

  func risks(of change: ProposedChange) async -> [Risk] {
    switch change {
    case .rerouting(let vips, let node):
      return await objection(toMoving: vips, to: node?.text).map { [Risk(.successorCutOff, $0)] } ?? []
    case .configuration(let change):
      let added: [VIPConfiguration] = change.probedVIPs.filter { vip in
        vip.announcement == .cloud
          && !change.knownVIPs.contains { $0.reach == vip.reach && Set(vip.addresses).isSubset(of: $0.addresses) }
      }
      return added.isEmpty ? [] : await risks(ofAdding: added, change.after.cloud)
    default: return []
    }
  }

  /// With quorum the holder stops serving at once, so its successor has to reach the API.
  private func objection(toMoving vips: [String], to node: String?) async -> String? {
    let exclusive = plan.cluster.vips.filter {
      vips.contains($0.name) && $0.announcement == .cloud && $0.reach?.probePort == nil && $0.servers != .standbys
    }
    guard !exclusive.isEmpty else { return nil }
    let start = Clock.monotonic
    let deadline =
      start + (exclusive.allSatisfy { $0.reach?.needsProvider == true } ? Self.readTimeout : ReachProgram.readTimeout)
    askAllToRead()
    var cause: String?
    repeat {
      advance()
      cause = exclusive.compactMap { objection(toMoving: $0.name, to: node, readSince: start) }.first
      if cause == nil || Clock.monotonic >= deadline { break }
    } while (try? await Task.sleep(for: .milliseconds(50))) != nil
    return cause
  }

  private func objection(toMoving vip: String, to node: String?, readSince start: Instant) -> String? {
    let all = reports(of: vip)
    // A VIP that is not served has nothing to lose.
    guard let holder = cluster.holding(of: vip).holder, all[holder]?.report.placement?.isOnly(holder) == true
    else { return nil }
    let others = all.filter { $0.key != holder && $0.key.text == node ?? $0.key.text }.sorted { $0.key < $1.key }
    let unread = others.filter { _, last in last.report.workedAgo.map { last.at - $0 < start } ?? true }
    // The election may choose any candidate.
    let hasCandidate = others.contains { $0.value.report.isCandidate }
    guard let (name, last) = unread.first(where: { !hasCandidate || $0.value.report.isCandidate }) else { return nil }
    let error = last.report.error ?? "the API has not responded in time"
    return "VIP \(vip) would lose its clients, because \(name) cannot move it in the cloud: \(error)"
  }

  private func risks(ofAdding vips: [VIPConfiguration], _ cloud: CloudConfiguration?) async -> [Risk] {
    let members = plan.cluster.members
    var calls: [(api: any CloudAPI, vips: [VIPConfiguration])] = vips.compactMap { vip in
      guard case .program(let path)? = vip.reach else { return nil }
      return (ReachProgram(path, environment: context.plan.programEnvironment, members: members), [vip])
    }
    if let cloud {
      let client = ProviderClient(
        cloud, node: plan.node, members: members, vips: plan.cluster.vips, user: context.plan.user)
      calls.append((client, vips.filter { $0.reach?.needsProvider == true }))
    }
    for (api, vips) in calls {
      let listing = await withCheckedContinuation { continuation in
        DispatchQueue.global().async { continuation.resume(returning: api.read(vips)) }
      }
      for (vip, result) in listing.sorted(by: { $0.key < $1.key }) {
        switch result {
        case .failure(let error):
          return [
            Risk(
              .cloudUnreadable, "\(plan.node) cannot look VIP \(vip) up in the cloud: \(error.message)",
              remedy: "correct that")
          ]
        case .success(let placement) where !placement.strangers.isEmpty:
          return [
            Risk(
              .addressInUse, "the address of VIP \(vip) is in use: the cloud points it at \(placement.words)",
              remedy: "correct that")
          ]
        case .success: break
        }
      }
    }
    return []
  }
}
