// The handler of the events.

internal import APIModel
internal import AgentKit
internal import Control
internal import HTTPTypes
internal import Hummingbird

extension APIRoutes {
  /// Of a request without `limit`.
  private static let defaultEventCount = 200

  static func events(_ request: Request, _ log: any EventSource, _ status: SharedStatus) throws -> Response {
    let parameters = request.uri.queryParameters
    var limit = defaultEventCount
    if let text = parameters["limit"] {
      guard let number = Int(text), number >= 0 else {
        throw Refusal(.invalid, "parameter `limit` must be a whole number, 0 or more: \(text)")
      }
      limit = number
    }
    var since: APITime?
    if let text = parameters["since"] {
      guard let time = APITime(String(text)) else {
        throw Refusal(.invalid, "parameter `since` is not a time such as 2026-11-21T01:02:03Z: \(text)")
      }
      since = time
    }
    let (follows, wantsStatus) = try (flag("follow", of: request), flag("status", of: request))
    guard follows else { return try json(log.newest(limit, since: since)) }
    let lastID = request.headers.first { $0.name.canonicalName == "last-event-id" && !$0.value.isEmpty }?.value
    return EventStream(log: log, status: wantsStatus ? status : nil, lastID: lastID, limit: limit, since: since)
      .response
  }

  private static func flag(_ name: Substring, of request: Request) throws -> Bool {
    switch request.uri.queryParameters[name]?.lowercased() ?? "false" {
    case "", "true", "1": return true
    case "false", "0": return false
    default: throw Refusal(.invalid, "parameter `\(name)` must be true, false or empty")
    }
  }
}
