// The input of a join, which the command hands to the zone's code.

package import Primitives

/// The arguments of `afloat join`, which needs no running agent.
package struct JoinOrder: Sendable {
  package var core: [Endpoint]
  /// The host names among the members, each as `NAME:PORT`.
  package var coreNames: [String] = []
  package var invitation: String
  package var name: NodeName
  package var stateDirectory: String

  package init(core: [Endpoint], invitation: String, name: NodeName, stateDirectory: String) {
    self.core = core
    self.invitation = invitation
    self.name = name
    self.stateDirectory = stateDirectory
  }
}
