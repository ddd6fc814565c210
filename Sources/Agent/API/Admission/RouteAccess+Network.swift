// The callers that may use a route on the network.

internal import APIModel
package import AgentKit
package import Settings

extension RouteAccess {
  package func refusalOnNetwork(hasToken: Bool, isReadOnly: Bool = false, _ api: Configuration.API) -> Refusal? {
    if self == .open || self == .metrics && api.metrics == .open || self == .view && api.view == .open { return nil }
    guard hasToken else {
      return Refusal(
        .unauthorized, "this request needs the token in the api.token file (send `Authorization: Bearer TOKEN`)")
    }
    if isReadOnly, self == .operate { return Refusal(.forbidden, "this token is read-only (writes need `api.token`)") }
    return self == .local || self == .root
      ? Refusal(.forbidden, "this endpoint is not available over the network (run the command on the node)") : nil
  }
}
