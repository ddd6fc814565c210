// The messages of the agreement. Each states a whole situation and is repeated, so a lost or doubled one does no harm.

internal import Primitives

package enum ApplyMessage: Codable, Equatable, Sendable {
  case state(ApplyState)
  case request(ApplyRequest)
  case response(ApplyResponse)

  /// The shell verifies the signatures of these.
  package var versions: [Version] {
    switch self {
    case .state(let state): [state.committed].compactMap(\.self)
    case .request(let request): [request.base, request.version].compactMap(\.self)
    case .response(let response): [response.accepted?.version].compactMap(\.self)
    }
  }
}

package struct ApplyState: Codable, Equatable, Sendable {
  package var committed: Version?
  package var installed: String?
  package var failure: String?
  var ballotNumber: Int
  /// The member runs a file that was edited by hand since `installed`.
  var isEdited: Bool
  var isHolder: Bool

  /// The member runs its committed version, unchanged.
  package var isCurrent: Bool { installed == committed?.id && !isEdited }
}

package struct ApplyTerms: Codable, Equatable, Sendable {
  /// The run ends after the members' checks.
  package var isCheck = false
  /// As in `reload --force`. It also settles a conflict.
  package var isForced = false
  /// Set for joins, removals and rotations, whose refusals must not advise `--force`.
  package var lacksForce: Bool?
  package var allowsRestart = false
  /// Of fewer than three voters, the reachable ones decide.
  package var allowsMissing = false
  /// Members without a VIP try the version first.
  package var isStaged = true

  package init() {}
}

package struct ApplyRequest: Codable, Equatable, Sendable {
  /// Within one ballot a member's phase only rises.
  enum Phase: Int, Codable, Comparable, Sendable {
    case promise, check, trial, accept, abort

    static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
  }

  var ballot: ApplyRecord.Ballot
  var phase: Phase
  /// The coordinator's committed version.
  var base: Version?
  var version: Version
  var terms: ApplyTerms
  /// Set in a trial until all members of the run have loaded the version.
  var isSpreading: Bool?
}

package struct ApplyResponse: Codable, Equatable, Sendable {
  enum Result: Codable, Equatable, Sendable {
    /// With the reason, if the member has one.
    case pending(String?)
    case done
    case failed([String])
  }

  var ballot: ApplyRecord.Ballot
  var phase: ApplyRequest.Phase
  var result: Result
  package var accepted: ApplyRecord.Vote?
  var findings: ApplyFindings?
  /// The result lacks the deferred checks, because the member judged its trial while the version was spreading.
  var isPartial: Bool?
}

/// The result of one member's check, in lines for the operator.
package struct ApplyFindings: Codable, Equatable, Sendable {
  package var changes: [String]
  package var warnings: [String]

  package init(changes: [String] = [], warnings: [String] = []) {
    self.changes = changes
    self.warnings = warnings
  }
}
