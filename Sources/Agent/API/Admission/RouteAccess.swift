// The callers that may use a route.

package import Settings

/// The Unix socket admits its users to all but `root`. The other cases differ on the network only.
package enum RouteAccess: Sendable {
  case open
  /// These two need the token unless `api.metrics` or `api.view` is open.
  case metrics, view
  /// Needs the token.
  case operate
  /// The Unix socket only: the route shows secrets or changes root's files.
  case local
  /// Root on the Unix socket only.
  case root

  package func refusalOnNetwork(hasToken: Bool, _ api: Configuration.API) -> Refusal? {
    if self == .open || self == .metrics && api.metrics == .open || self == .view && api.view == .open { return nil }
    guard hasToken else {
      return Refusal(401, "this needs the token (send the content of api.token as Authorization: Bearer TOKEN)")
    }
    return self == .local || self == .root
      ? Refusal(403, "this is not offered on the network (run the command on the node)") : nil
  }
}
