// Other keys for the running agent: refused where members that are heard would not accept them any more, since that splits the
// cluster. Keys are exchanged by way of both.

internal import APIModel
internal import AgentKit
package import Control
internal import Cryptography
internal import Kernel
package import Primitives

package enum ReloadKeys {
  /// The members' keys as known while a reload waits for them. Silence is no consent, so a member that becomes
  /// unreachable meanwhile keeps its last state.
  package struct Evidence {
    package private(set) var members: [MemberStatus] = []
    package private(set) var accepted: [NodeName: [UInt32]] = [:]

    package init() {}

    package mutating func add(members latest: [MemberStatus], accepted reported: [NodeName: [UInt32]]) {
      accepted.merge(reported) { $1 }
      for member in latest {
        if let index: Int = members.firstIndex(where: { $0.name == member.name }) {
          if member.state != .dead || member.refused != nil { members[index] = member }
        } else {
          members.append(member)
        }
      }
    }
  }

  /// Members report their keys at least once a second. After this time, a key that one of them lacks is refused.
  private static let longestReportDelay: TimeSpan = .seconds(2)

  /// Refuses keys that would isolate this node. A member that has just reloaded accepts them, but may not have said so yet.
  static func awaitAcceptance(
    from plan: SupervisorPlan, to next: SupervisorPlan, _ supervisor: Supervisor, _ cluster: Cluster?
  ) async throws {
    guard let before = plan.elector, let after = next.elector else { return }
    let deadline: Instant = Clock.monotonic + before.heartbeat + longestReportDelay
    var evidence: Evidence = Evidence()
    while true {
      evidence.add(
        members: supervisor.view.elector?.members ?? [],
        accepted: cluster?.freshReports.compactMapValues(\.keyIDs) ?? [:])
      guard
        let cause: String = obstacle(from: before, to: after, members: evidence.members, accepted: evidence.accepted)
      else { return }
      guard Clock.monotonic < deadline, (try? await Task.sleep(for: .milliseconds(50))) != nil else {
        throw Refusal(.conflict, cause)
      }
    }
  }

  /// As heartbeats call them.
  package static func names(of keys: [[UInt8]]) -> [UInt32] {
    keys.map { HeartbeatAuthenticator(clusterKeys: [$0]).signingKeyID }
  }

  /// - Parameters:
  ///   - members: as the elector reports them.
  ///   - accepted: the keys that members say to accept. Of the others only what was heard of them tells.
  /// - Returns: Why the keys cannot be taken over, with what to do instead; nil if they can.
  package static func obstacle(
    from before: ElectorConfiguration, to after: ElectorConfiguration, members: [MemberStatus],
    accepted: [NodeName: [UInt32]] = [:]
  ) -> String? {
    guard before.keys != after.keys else { return nil }
    let others = members.filter { member in
      member.name != before.node && member.state != .dead && member.refused == nil
        && after.members.contains { $0.name == member.name }
    }
    let names = Self.names(of: after.keys)
    let deaf = others.filter { member in
      if let other = member.otherKeyID, names.contains(other) { return false }
      if let accepted = accepted[member.name] {
        // It accepts what it signs with, also where it has not said so yet.
        let isHeard = member.hasOurKey && after.keys.contains(before.keys[0])
        return !isHeard && !accepted.contains(where: names.contains)
      }
      if Set(before.keys).isDisjoint(with: after.keys) { return true }
      // This node's first key alone is left, and the member was heard in the second one only.
      return after.keys == [before.keys[0]] && !member.hasOurKey
    }.map(\.name).sorted()
    guard !deaf.isEmpty else { return nil }
    let verb = deaf.count == 1 ? "does" : "do"
    return "cluster.key: \(MemberFault.list(deaf)) \(verb) not accept the new key, and this node would be isolated. "
      + "Keep the old key in a separate file, and rotate in two steps: first set `key: [file:new, file:old]` "
      + "and run `afloat reload` on every node; then do the same with `key: file:new`"
  }
}
