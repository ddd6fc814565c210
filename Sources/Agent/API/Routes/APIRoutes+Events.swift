// The handler of the events.

internal import APIModel
internal import AgentKit
internal import Control

extension APIRoutes {
  /// Of a request without `limit`.
  private static let defaultEventCount = 200

  static func events(_ request: Request, _ log: any EventSource, _ status: SharedStatus) throws -> Response {
    var limit = defaultEventCount
    if let text = request.parameter("limit") {
      guard let number = Int(text), number >= 0 else {
        throw Refusal(.invalid, "parameter `limit` must be a whole number, 0 or more: \(text)")
      }
      limit = number
    }
    var since: APITime?
    if let text = request.parameter("since") {
      guard let time = APITime(text) else {
        throw Refusal(.invalid, "parameter `since` is not a time such as 2026-11-21T01:02:03Z: \(text)")
      }
      since = time
    }
    let (follows, wantsStatus) = try (flag("follow", of: request), flag("status", of: request))
    guard follows else { return try json(log.newest(limit, since: since)) }
    let lastID = request.header("Last-Event-ID").flatMap { $0.isEmpty ? nil : $0 }
    return EventStream(log: log, status: wantsStatus ? status : nil, lastID: lastID, limit: limit, since: since)
      .response
  }

  private static func flag(_ name: String, of request: Request) throws -> Bool {
    switch request.parameter(name)?.lowercased() ?? "false" {
    case "", "true", "1": return true
    case "false", "0": return false
    default: throw Refusal(.invalid, "parameter `\(name)` must be true, false or empty")
    }
  }
}
