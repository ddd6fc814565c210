// The agent's settings for every program that the configuration names.

package struct ProgramEnvironment: Equatable, Sendable, ExpressibleByArrayLiteral {
  /// `NAME=VALUE` each.
  package var variables: [String]
  /// Commands that ran as root before an upgrade, and still do, although another user can change them.
  package var exempt: Set<[String]> = []

  package init(arrayLiteral variables: String...) { self.variables = variables }
}

/// The reason why root must not run a program.
package struct ProgramExposure: Equatable, Sendable {
  /// With the `chown` or `chmod` to run.
  package var cause: String
  /// Set if exactly one user besides root controls the program.
  package var owner: String?

  package init(cause: String, owner: String? = nil) { (self.cause, self.owner) = (cause, owner) }
}
