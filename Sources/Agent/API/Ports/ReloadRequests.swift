// The port to this node's configuration file and its history.

package import APIModel
internal import Control

/// What operators ask of the configuration of this node. Throws `Refusal`.
package protocol ReloadRequests: Sendable {
  func reload(_ request: APIReloadRequest) async throws -> APIReloadAnswer
  func accepted() async throws -> [APIAcceptedConfiguration]
  func text(of number: Int) async throws -> APIConfigurationText
  func rollBack(_ request: APIRollbackRequest) async throws -> APIReloadAnswer
}
