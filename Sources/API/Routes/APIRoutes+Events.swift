// The handler of the events.

internal import Control
internal import Hummingbird

extension APIRoutes {
  /// Of a request without `limit`.
  private static let defaultEventCount = 200

  static func events(_ request: Request, _ log: any EventSource) throws -> [APIEvent] {
    let parameters = request.uri.queryParameters
    var limit = defaultEventCount
    if let text = parameters["limit"] {
      guard let number = Int(text), number >= 0 else { throw Refusal(400, "limit is not a number: \(text)") }
      limit = number
    }
    var since: APITime?
    if let text = parameters["since"] {
      guard let time = APITime(String(text)) else {
        throw Refusal(400, "since is not a time as 2026-11-21T01:02:03Z: \(text)")
      }
      since = time
    }
    return log.newest(limit, since: since)
  }
}
