// The hooks are unprivileged. For these few things they ask the root process that has started them, which names the unit itself.

internal import FoundationEssentials
internal import Kernel
internal import Services

/// A line of the hooks' output. The next line of their input is a `HookAnswer`.
package enum UnitRequest: String {
  /// Ends whatever is left of Debian's unit, and starts it without waiting.
  case start
  /// Fails while somebody else starts or restarts the unit.
  case yield
  /// Prints the unit's last lines in the journal. It fails unless the unit has failed.
  case failure
  /// Fails while dpkg installs PostgreSQL.
  case package

  @discardableResult
  func send() throws(HookEnd) -> String {
    Terminal.write(rawValue + "\n")
    guard let line: String = readLine(), let answer = try? JSONDecoder().decode(HookAnswer.self, from: Data(line.utf8))
    else { throw .tryAgain("the agent does not respond") }
    guard answer.status == 0 else { throw .tryAgain(answer.reason) }
    return answer.output
  }
}
