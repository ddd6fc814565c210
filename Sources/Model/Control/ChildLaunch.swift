// The command line of the elector and the balancer. Their messages have no versions, so a child works only for an agent of its
// own release. An agent meets another release if it starts in the middle of an upgrade, or if a file is overwritten in place.

package struct ChildLaunch: Sendable {
  /// For a message that the child cannot read.
  package static let remedy: String = "the agent is of another build; finish the upgrade, and restart afloat"

  /// The child becomes this user.
  package let user: String
  private let agentVersion: String?

  package init(user: String) { (self.user, agentVersion) = (user, Software.version) }

  /// Nil if no agent has written this command line.
  package init?(commandLine: [String]) {
    guard commandLine.count >= 3, commandLine[1] == "--user" else { return nil }
    user = commandLine[2]
    agentVersion = commandLine.count == 5 && commandLine[3] == "--agent" ? commandLine[4] : nil
  }

  package var arguments: [String] { ["--user", user, "--agent", Software.version] }

  /// Why this program must not work for the agent; nil if it may.
  package var mismatch: String? {
    agentVersion == Software.version ? nil : "this program is version \(Software.version), and \(Self.remedy)"
  }
}
