// The reloader, as the features that change the configuration of several members use it. They hand it bytes, so an edit between
// a check and the reload changes nothing.

package import APIModel
package import Settings

package protocol ConfigurationControl: Sendable {
  /// The file that was last accepted. A trial does not replace it.
  func acceptedFile() async -> FileContents?
  /// Throws `Refusal`, and then nothing has changed.
  func load(_ file: FileContents, _ terms: ReloadTerms) async throws -> ReloadOutcome
  /// Has `status` say that the file on the disk is not in effect.
  func noteRefusal(_ refusal: Refusal) async
  /// Of `afloat config list`, oldest first.
  func acceptedNumbers() -> [Int]
  func acceptedFile(number: Int) throws -> FileContents
}

package struct ReloadTerms: Sendable {
  /// A trial takes effect, and is not kept in the history.
  package enum Mode: Sendable { case check, trial, keep }

  package var mode: Mode
  /// Nil for a file that has passed its preflight.
  package var judge: RiskJudge?
  package var by: String?
  /// Keys, tokens and error pages that are not on the disk yet, by path.
  package var files: [String: FileContents] = [:]
  /// The history gets a new entry even for the same text, because the named files have changed.
  package var needsOwnNumber = false
  /// Finds further risks, after all parts have accepted the file.
  package var examine: (@Sendable (Reload) -> [Risk])?

  package init(_ mode: Mode, judge: RiskJudge? = nil, by: String? = nil) {
    (self.mode, self.judge, self.by) = (mode, judge, by)
  }
}

package enum ReloadOutcome: Sendable {
  case taken(APIReloadAnswer)
  /// The configuration is in effect, but a child has not confirmed it in time.
  case late(Refusal)
  /// Nothing has changed.
  case needsRestart(Refusal)

  package func answer() throws -> APIReloadAnswer {
    switch self {
    case .taken(let answer): return answer
    case .late(let refusal), .needsRestart(let refusal): throw refusal
    }
  }
}
