// A rolling run's orders to the cluster: drains that it can tell from those of others, and reboots.

internal import APIModel
internal import AgentKit
internal import Control
internal import Drains
internal import Intents
internal import Kernel
internal import Primitives
internal import Zone

struct RollingCluster: ClusterReading, Sendable {
  enum Command: Codable, Sendable {
    /// Restart your machine, if it is drained and still has this boot id.
    case reboot(boot: String)
  }

  let core: ZoneCore
  let bootID = Host.bootID

  var cluster: Cluster { core.cluster }
  var zone: ZoneKeeper { core.zone }
  var allDrains: [NodeName: DrainIntent] { core.drainView.all }

  func drained(by author: String) -> Set<NodeName> {
    Set(allDrains.filter { $0.value.belongs(toRun: author, of: plan.node) }.keys)
  }

  /// A run's request changes nothing in a drain that somebody else has just recorded.
  func drain(_ target: RollingTarget, for run: StoredRolling, _ drains: any DrainControl) async throws {
    guard canJudgeDrain(of: target.name) else {
      throw Refusal(.unavailable, "\(plan.node) has just started, and cannot tell yet whether the drain is safe")
    }
    try keepMajority(without: target.name)
    if let leaver: NodeName = core.leaver(before: target.name) {
      throw Refusal(.conflict, "\(leaver) waits to leave the zone, and goes first")
    }
    let request: APIDrainRequest = APIDrainRequest(
      node: target.name.text, deadlineMilliseconds: run.record.deadline?.milliseconds,
      onDeadline: run.record.forces == true ? .force : nil, by: run.author)
    do { try await drains.drain(forRun: request) } catch {
      throw Refusal(.conflict, Self.withoutOverride(error))
    }
  }

  private func canJudgeDrain(of node: NodeName) -> Bool {
    let view = controls.view
    return view.elector != nil
      && (plan.balancer?.pools ?? []).allSatisfy { pool in
        guard let seen = view.balancer?.pools.first(where: { $0.name == pool.name }) else { return false }
        let own = pool.servers.filter { $0.member == node }.map(\.name)
        return !seen.servers.contains { $0.state == .starting && own.contains($0.name) }
      }
  }

  func undrain(_ target: RollingTarget, author: String, _ drains: any DrainControl) async throws {
    guard let drain: DrainIntent = allDrains[target.name], drain.belongs(toRun: author, of: plan.node) else { return }
    try await drains.end(drain, of: target.name, cause: "asked by \(drain.by)")
  }

  /// The advice of a drain's refusal names an option that a run does not have.
  static func withoutOverride(_ error: any Error) -> String { (error as? Refusal)?.cause ?? "\(error)" }

  /// Nil while nothing needs a lease. Such a cluster has a voters' document too once it has been recovered.
  var leaseVoters: VotersStatus? { plan.cluster.longestLease == nil ? nil : controls.view.elector?.voters }

  func keepMajority(without node: NodeName) throws {
    if let cause = leaseVoters?.obstacle(toRestartOf: node, drained: allDrains.keys) { throw Refusal(.conflict, cause) }
  }

  func address(of target: RollingTarget) -> IPAddress? {
    target.serial == nil
      ? plan.cluster.members.first { $0.name == target.name }?.address : zone.register[target.name]?.address.value
  }

  /// Returns the refusal. A machine may go down before it answers, so silence counts as a yes.
  func reboot(_ target: RollingTarget) async -> String? {
    guard let boot = target.boot, let life = life(of: target) else { return "its agent is unreachable" }
    guard life.boot == boot else { return nil }
    if target.serial != nil { return await zone.reboot(target.name) }
    let answer =
      target.name == plan.node
      ? await reboot(from: boot, for: plan.node)
      : await peers.request(Command.reboot(boot: boot), of: target.name, timeout: .seconds(20))
    return answer?.refusal?.description
  }

  /// Restarts this machine, unless that has happened since `boot`.
  func reboot(from boot: String, for member: NodeName) async -> ChannelAnswer {
    guard boot == bootID else { return .recorded(digest: 0) }
    guard allDrains[plan.node] != nil else {
      return .refusal(Refusal(.conflict, "the node is not drained, so it refuses to reboot"))
    }
    controls.record("rebooting", subject: plan.node.text, cause: "asked by \(member)")
    return await MachineReboot.begin().map { .refusal(Refusal(.unavailable, $0)) } ?? .recorded(digest: 0)
  }
}
