// The API of `afloat apply`, and of the commands that change members and keys through it.

package struct APIApplyRequest: Codable, Equatable, Sendable, OperatorOrder {
  package static let usualWatchMilliseconds: Int64 = 10_000
  package static let longestWatchMilliseconds: Int64 = 600_000

  /// An absolute path on this node. Nil: the agent's own file.
  package var file: String?
  /// For a rollback: a number of GET /v1/config. Nil: the previous content.
  package var number: Int?
  package var check: Bool?
  package var force: Bool?
  package var allowMissing: Bool?
  /// 0: no trial, and no automatic way back.
  package var watchMilliseconds: Int64?
  package var by: String?

  package init() {}

  enum CodingKeys: String, CodingKey {
    case file, number, check, force, by
    case allowMissing = "allow_missing"
    case watchMilliseconds = "watch_ms"
  }
}

package struct APIApplyAnswer: Codable, Equatable, Sendable {
  package enum Outcome: String, Codable, Sendable {
    case applied, unchanged, checked
    /// Nothing has changed.
    case refused
    /// The members have tried the change, and run their previous configuration again.
    case undone
    /// The change is committed and some member lacks it, or its outcome is open.
    case unfinished
  }

  package var outcome: Outcome
  package var message: String
  /// Of the newest committed version; 0 before the first.
  package var serial: Int
  package var changes: [String] = []
  package var warnings: [String] = []
  package var problems: [String] = []
  package var override: String?
  /// For a check: the texts of the running file and of the new one, without secrets.
  package var before: String?
  package var after: String?
  /// The vote of a removed member still counts, and only `afloat recover` ends that.
  package var needsRecovery: Bool?

  package init(_ outcome: Outcome, _ message: String, serial: Int) {
    (self.outcome, self.message, self.serial) = (outcome, message, serial)
  }

  enum CodingKeys: String, CodingKey {
    case outcome, message, serial, changes, warnings, problems, override, before, after
    case needsRecovery = "needs_recovery"
  }
}

/// A version that this member has installed.
package struct APIVersion: Codable, Equatable, Sendable {
  package var serial: Int
  package var author: String
  package var applied: APITime
  /// Its number in GET /v1/config; absent if it waits for a restart.
  package var number: Int?

  package init(serial: Int, author: String, applied: APITime, number: Int?) {
    (self.serial, self.author, self.applied, self.number) = (serial, author, applied, number)
  }
}

package struct APIMemberRemoval: Codable, Equatable, Sendable, OperatorOrder {
  package var name: String
  package var check: Bool?
  /// The operator promises that this unreachable one of two voters never starts again.
  package var isLost: Bool?
  /// The operator accepts that the remaining members may be unable to serve.
  package var force: Bool?
  /// The operator gives up writes that only this member has.
  package var acceptLoss: Bool?
  package var by: String?

  package init(name: String) { self.name = name }

  enum CodingKeys: String, CodingKey {
    case name, check, force, by
    case isLost = "lost"
    case acceptLoss = "accept_loss"
  }
}

package struct APIMemberInviteRequest: Codable, Equatable, Sendable, OperatorOrder {
  package var witness: Bool?
  package var by: String?

  package init() {}
}

package struct APIKeyRotation: Codable, Equatable, Sendable, OperatorOrder {
  package var by: String?

  package init(by: String?) { self.by = by }
}

extension Endpoints {
  package static let apply = APIEndpoint<APIApplyRequest, APIApplyAnswer>(post: "/v1/apply", .root)
  package static let rollbackAll = APIEndpoint<APIApplyRequest, APIApplyAnswer>(post: "/v1/config/rollback/all", .root)
  package static let versions = APIEndpoint<NoBody, [APIVersion]>(get: "/v1/config/versions")
  package static let inviteMember = APIEndpoint<APIMemberInviteRequest, APIInviteAnswer>(
    post: "/v1/members/invite", .root)
  package static let removeMember = APIEndpoint<APIMemberRemoval, APIApplyAnswer>(post: "/v1/members/remove", .root)
  package static let rotateKey = APIEndpoint<APIKeyRotation, APIApplyAnswer>(post: "/v1/key/rotate", .root)
}
