// One call of a program that stays for many hooks, and its answer. Each travels as a line of JSON.

package struct HookCall: Codable, Sendable {
  /// The argument that makes the program stay.
  package static let command = "serve"

  package var words: [String]
  /// `NAME=VALUE` each.
  package var environment: [String]

  package init(words: [String], environment: [String]) {
    self.words = words
    self.environment = environment
  }
}

/// Exit status, standard output and standard error of a program that would have run for this hook alone.
package struct HookAnswer: Codable, Sendable {
  package var status: Int32
  package var output: String
  package var reason: String

  package init(status: Int32, output: String = "", reason: String = "") {
    self.status = status
    self.output = output
    self.reason = reason
  }
}
