// The API's handlers for rolling runs. The agent runs their commands as root, so the socket's group may only look and cancel.

internal import APIModel
internal import Control
internal import Hummingbird

extension APIEnvironment {
  func rollingKeeper() async throws -> any RollingRequests {
    _ = try await core()
    guard let rolling else { preconditionFailure("every core member has a keeper of rolling runs") }
    return rolling
  }
}

extension APIRoutes {
  static func rolling(_ request: Request, _ caller: APICaller, _ environment: APIEnvironment) async throws -> APIRolling
  {
    var cursor: Int64?
    if let text = request.uri.queryParameters["after"] {
      guard let number = Int64(text) else { throw Refusal(400, "after is not a number: \(text)") }
      cursor = number
    }
    var shown = try await environment.rollingKeeper().show(after: cursor)
    if await !caller.isRoot { shown.lines.removeAll(where: \.output) }
    return shown
  }
}
