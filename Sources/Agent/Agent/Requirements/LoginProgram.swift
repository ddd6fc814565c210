// The unprivileged child that makes one login of a `check` requirement. Any local user may open a stopped database's port, and the
// client library trusts its server with memory and plugins. So the agent, which has the cluster's key, never loads that library.

internal import Primitives
internal import Probes
internal import WebAPI

package enum LoginProgram {
  private static let child = JobChild<LibraryLogin, Never, Never, LibraryLogin.Response>(
    "login", title: "the login process")

  package static func runIfChild(_ arguments: [String]) { child.runIfChild(arguments) { login, _ in login.ask() } }

  /// A child that crashes or is late fails the check, because the server may be the cause.
  static func ask(_ login: LibraryLogin, as user: String) -> LibraryLogin.Response {
    do { return try child.perform(login, as: user, timeout: login.timeout, answer: \.self) } catch {
      let words: [UInt8] = Array(error.description.utf8)
      return error.kind == .notStarted ? .notMade(words) : .error(words)
    }
  }
}
