// A VIP's hook may close a port on the standby, and open it on the holder. Once this member has seen that happen, as in a drill, the
// same rule on the standby is no fault.

package import Control
package import Findings
package import Primitives

package struct HookedPorts: Sendable {
  /// The hook has run, and its rules have been read, within this time after a VIP's arrival.
  private static let openingTime: TimeSpan = .seconds(15)

  /// By port: the rule that has last dropped it on this member as a standby.
  private var closed: [VIPPort: (rule: String, at: Instant)] = [:]
  private var cleared: [VIPPort: String] = [:]
  /// By VIP: a drill is about to move it here, which the hint would prevent.
  private var trials: [String: Instant] = [:]
  /// A rule that the hook will remove drops these now.
  package private(set) var ports: Set<VIPPort> = []

  package init() {}

  package mutating func beginTrial(of vip: String, now: Instant) { trials[vip] = now }

  /// `hooked` and `held` are names of VIPs.
  package mutating func note(_ survey: FirewallSurvey?, hooked: Set<String>, held: Set<String>, now: Instant) {
    let rules: [VIPPort: String] = (survey?.droppingRules ?? [:]).filter { hooked.contains($0.key.vip) }
    for (port, rule) in rules where !held.contains(port.vip) { closed[port] = (rule, now) }
    closed = closed.filter { now - $0.value.at < Self.openingTime }
    for (port, last) in closed where held.contains(port.vip) && survey?.admitted.contains(port) == true {
      cleared[port] = last.rule
    }
    cleared = cleared.filter { hooked.contains($0.key.vip) }
    trials = trials.filter { hooked.contains($0.key) && now - $0.value < Self.openingTime }
    // A new holder's rules are outdated until its hook has run.
    ports = Set(rules.filter { trials[$0.key.vip] != nil || cleared[$0.key] == $0.value && closed[$0.key] != nil }.keys)
  }
}

extension [VIPConfiguration] {
  /// The names of the VIPs whose move runs a hook. In a group, one VIP's hook may open the ports of all.
  package var hooked: Set<String> {
    let groups: Set<String> = Set(filter { $0.onChange != nil }.compactMap(\.group))
    return Set(filter { $0.onChange != nil || $0.group.map(groups.contains) == true }.map(\.name))
  }

  package func moving(with name: String) -> [VIPConfiguration] {
    let group: String? = first { $0.name == name }?.group
    return filter { $0.name == name || group != nil && $0.group == group }
  }
}
