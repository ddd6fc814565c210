// Other keys for the running agent: refused where members that are heard would not accept them any more, since that splits the
// cluster. Keys are exchanged by way of both.

internal import AgentKit
package import Control
internal import Cryptography
package import Primitives

package enum ReloadKeys {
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
