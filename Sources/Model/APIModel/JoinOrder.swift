// The input of a join, which the command hands to the zone's code.

package import Primitives

/// The arguments of `afloat join`, which needs no running agent.
package struct JoinOrder: Sendable {
  /// An invitation for a member begins with this.
  package static let memberPrefix = "member-"

  package var core: [Endpoint]
  /// The host names among the members, each as `NAME:PORT`.
  package var coreNames: [String] = []
  package var invitation: String
  package var name: NodeName
  package var stateDirectory: String
  /// For a member.
  package var configurationFile = ""
  /// An agent runs here, and gets heartbeats from another member.
  package var hasPeers = false
  /// For a server: it gets no clients until `afloat undrain`.
  package var isDrained = false

  package init(core: [Endpoint], invitation: String, name: NodeName, stateDirectory: String) {
    self.core = core
    self.invitation = invitation
    self.name = name
    self.stateDirectory = stateDirectory
  }
}

/// The same join may succeed later, so `--wait` repeats it.
package struct JoinPostponed: Error, CustomStringConvertible {
  package let description: String

  package init(_ description: String) { self.description = description }
}
