// One declaration of each route of the API. The agent's route table and the commands both use it, so they agree on path and types.

/// The callers that may use a route. The Unix socket admits its users to all but `root`; the other cases differ on the network only.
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
}

/// The request of a GET, or of a POST that takes nothing.
package struct NoBody: Codable, Sendable {
  package init() {}
}

package struct APIEndpoint<Request: Codable & Sendable, Response: Codable & Sendable>: Sendable {
  package enum Method: String, Sendable {
    case get = "GET"
    case post = "POST"
  }

  package let method: Method
  /// A segment in capitals stands for any name.
  package private(set) var path: String
  package let access: RouteAccess

  package init(get path: String, _ access: RouteAccess = .view) where Request == NoBody {
    (method, self.path, self.access) = (.get, path, access)
  }

  package init(post path: String, _ access: RouteAccess = .operate) {
    (method, self.path, self.access) = (.post, path, access)
  }

  /// Adds the parameters that have a value. The caller passes only values that need no escaping.
  package func query(_ parameters: KeyValuePairs<String, String?>) -> Self {
    let pairs = parameters.compactMap { name, value in value.map { "\(name)=\($0)" } }
    var endpoint = self
    if !pairs.isEmpty { endpoint.path += "?" + pairs.joined(separator: "&") }
    return endpoint
  }
}

/// Each endpoint is declared in the file of its models.
package enum Endpoints {}
