// The port to the agent's alerts.

package import APIModel
internal import Control
internal import Settings

package protocol AlertRequests: Sendable {
  /// Nil without receivers.
  var shown: APIAlerts? { get }
  /// Sends from this node at once, and waits for the results.
  func test(_ request: APIAlertTestRequest) async throws -> [APIAlertTestResult]
}

extension APIEnvironment {
  var rules: APIRules {
    let file = configuration
    return APIRules(voters: file.cluster?.leaders ?? [], vips: file.vips, services: file.services, pools: file.pools)
  }
}
