// The commands that remove members and rotate keys wait for the databases by this capability.

package struct AccessObstacle: Equatable, Sendable {
  package var cause: String
  /// Waiting does not help.
  package var needsOperator: Bool

  package init(_ cause: String, needsOperator: Bool = false) {
    (self.cause, self.needsOperator) = (cause, needsOperator)
  }
}

/// Each result has an entry for every service with a password. An empty entry means that the service is done.
package protocol DatabaseAccessControl: Sendable {
  /// Why a password from before the cluster's key may still open a database.
  var oldPasswords: [String: [AccessObstacle]] { get }
  /// Why a database may still admit a former member, or the password that it knew.
  var openDatabases: [String: [AccessObstacle]] { get }
}
