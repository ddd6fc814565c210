// The port to a reload of all members.

package import APIModel
internal import Control

/// Throws `Refusal`.
package protocol JointReloadRequests: Sendable {
  func reloadAll(_ request: APIJointReloadRequest) async throws -> APIJointReloadAnswer
}

extension APIEnvironment {
  func reloadAll(_ request: APIJointReloadRequest) async throws -> APIJointReloadAnswer {
    guard let jointReloads else {
      throw Refusal(409, "this node is no member of a cluster (use afloat reload without --all)")
    }
    return try await jointReloads.reloadAll(request)
  }
}
