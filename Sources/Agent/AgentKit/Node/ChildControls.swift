// The orders that features give to the supervisor. Each is kept over restarts of the children, and none blocks.

package import APIModel
package import Control
package import Kernel
package import Primitives

package protocol ChildControls: NodeControls {
  /// The running balancer gets `changes`, and a later one starts with `whole`.
  func setTLS(changes: [TLSUpdate], whole: [TLSUpdate])
  /// By VIP: the names whose ACME certificates other nodes have and this one lacks.
  func setLackingCertificates(_ names: [String: [String]])
  /// The listeners whose paths hold no usable certificate.
  func setBareListeners(_ names: Set<String>)

  func setNameServer(_ sockets: (any SharedSockets)?)
  func setNames(_ orders: [NameOrder])
  func pulse(_ pulse: SpeakerPulse?)
  func pulse(cloudVIPs: [String])
  /// On the boot clock: the first orders about names that the balancer has not confirmed.
  var namesWaitSince: Instant? { get }

  /// By VIP: the reason why this node cannot bring the VIP's traffic to itself.
  /// `kind` is the implied requirement: `cloud`, `bgp`, `direct` or `start`. A fault that counts only beside a better member is a
  /// fact instead; see `setFacts`.
  func setReachProblems(_ problems: [String: String], of kind: String)
  /// See `BalancerCommand.endKeepAlive`. Each feature has its own list. A new balancer learns of them with the next call.
  func endKeepAlive(at addresses: [IPAddress], for feature: String)

  /// See `KernelGate.directMap`. Unlike the other calls, it may wait for the kernel's rtnl lock.
  func directMap(named name: String) -> FileDescriptor?
  /// Further interfaces for the gate, and further senders for the tunnel. Blocks until both are in force.
  func setRouting(uplinks: Set<String>, tunnelSources: Set<IPAddress>)
  /// Further senders for the tunnel, also without BGP.
  func acceptTunnel(from sources: Set<IPAddress>)

  func showAdoption(_ adoption: APIAdoption?)

  /// Starts a watch of scripts, files, processes and interfaces, which is the caller's own.
  func watchRequirements(_ answer: @escaping @Sendable (Requirement.Kind, RequirementAnswer) -> Void) throws
    -> any RequirementWatching
}

/// Sockets that the balancer gets copies of. They stay open as long as the object lives.
package protocol SharedSockets: AnyObject, Sendable {
  var raws: [Int32] { get }
}

package protocol RequirementWatching: Sendable {
  func watch(_ wanted: Set<Requirement.Kind>)
  func stop()
}

/// What was found when something required was looked at.
package struct RequirementAnswer: Equatable, Sendable {
  package var met: Bool
  /// What was seen, in words.
  package var cause: String

  package init(met: Bool, cause: String) {
    self.met = met
    self.cause = cause
  }
}

extension PoolStatus {
  /// The servers that count for a requirement.
  package var servingCount: Int { servers.count { $0.state == .up && $0.weight > 0 } }

  package func requirementCause(isSwitch: Bool) -> String {
    let weightless = servers.count { $0.state == .up && $0.weight == 0 }
    return (isSwitch ? "its clients are switched to pool \(name): " : "")
      + "\(servingCount) of \(servers.count) servers are up"
      + (weightless == 0 ? "" : " (not counting \(weightless) with weight 0)")
  }
}
