// The orders that features give to the supervisor. Each is kept over restarts of the children, and none blocks.

package import APIModel
package import Control
package import Kernel
package import Primitives

package protocol ChildControls: NodeControls {
  /// The running balancer gets `changes`, and a later one starts with `whole`.
  func setTLS(changes: [TLSUpdate], whole: [TLSUpdate])

  func setNameServer(_ sockets: (any SharedSockets)?)
  func setNames(_ orders: [NameOrder])
  func pulse(_ pulse: SpeakerPulse?)
  func pulse(cloudVIPs: [String])
  /// On the boot clock: the first orders about names that the balancer has not confirmed.
  var namesWaitSince: Instant? { get }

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
