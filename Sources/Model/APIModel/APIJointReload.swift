// The API's models for a reload of all members.

/// POST /v1/reload/all.
package struct APIJointReloadRequest: Codable, Equatable, Sendable, OperatorOrder {
  package var check: Bool?
  /// The members' files need not be the same.
  package var allowDifferent: Bool?
  /// See `APIReloadRequest.force`.
  package var force: Bool?
  package var by: String?

  package init(check: Bool? = nil, allowDifferent: Bool? = nil, force: Bool? = nil, by: String? = nil) {
    self.check = check
    self.force = force
    self.allowDifferent = allowDifferent
    self.by = by
  }

  enum CodingKeys: String, CodingKey {
    case check, force, by
    case allowDifferent = "allow_different"
  }
}

package struct APIJointReloadAnswer: Codable, Equatable, Sendable {
  /// False for a check.
  package var applied: Bool
  package var members: [String: APIReloadAnswer]
  /// Members that the file adds or removes; they take no part.
  package var skipped: [String]

  package init(applied: Bool, members: [String: APIReloadAnswer], skipped: [String]) {
    self.applied = applied
    self.members = members
    self.skipped = skipped
  }
}

extension Endpoints {
  package static let reloadAll = APIEndpoint<APIJointReloadRequest, APIJointReloadAnswer>(post: "/v1/reload/all")
}
