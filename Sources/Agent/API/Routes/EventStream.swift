// GET /v1/events?follow as server-sent events. A follower holds only a cursor into the log, so a slow one costs no queue.

internal import APIModel
internal import AgentKit
internal import Control
internal import NIOCore
internal import NIOHTTP1

struct EventStream: Sendable {
  private static let statusPause = Duration.seconds(1)
  /// Comments keep proxies from closing a quiet stream, and find clients that have gone.
  private static let commentPause = Duration.seconds(15)
  /// Events that come within this time after a write share the next one.
  private static let shortestPause = Duration.milliseconds(100)
  private static let gap = "event: gap\ndata: {}\n\n"

  let log: any EventSource
  /// Nil unless the status is asked for.
  let status: SharedStatus?
  let lastID: String?
  let limit: Int
  let since: APITime?

  var response: Response {
    // The opening is made here, so that the limit on callers without a token covers its cost.
    let opening = Result { try self.opening() }
    // Without the last field, nginx holds the events back.
    let fields: HTTPHeaders = [
      "Content-Type": "text/event-stream", "Cache-Control": "no-store", "X-Accel-Buffering": "no",
    ]
    return Response(headers: fields, body: .stream { try await write(opening.get(), to: $0) })
  }

  private func write(_ opening: (text: String, cursor: Int), to writer: Response.Writer) async throws {
    let occasions = makeOccasions()
    var (text, cursor) = opening
    for await _ in occasions {
      let news = log.events(after: cursor)
      if news.events.count < news.cursor - cursor { text += Self.gap }
      text += try Self.frames(news.events)
      if let status { text += try await status.frame() }
      try await writer(ByteBuffer(string: text.isEmpty ? ": quiet\n\n" : text))
      (text, cursor) = ("", news.cursor)
      try await Task.sleep(for: Self.shortestPause)
    }
  }

  private func opening() throws -> (text: String, cursor: Int) {
    let (kept, cursor) = log.events(after: 0)
    let (events, hasGap) =
      lastID.map { EventID.resume(kept, after: $0) }
      ?? (Array(kept.filter { $0.time >= since ?? $0.time }.suffix(limit)), false)
    var text = try "retry: 1000\n\n" + (hasGap ? Self.gap : "") + Self.frames(events)
    // A client that has got no event needs a place to resume from too.
    if events.isEmpty, let last = kept.last { text += "id: \(EventID.of(last))\n\n" }
    return (text, cursor)
  }

  /// Yields at once, after new events, and by the clock.
  private func makeOccasions() -> AsyncStream<Void> {
    let (stream, continuation) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    let changes = log.changes()
    let pause = status == nil ? Self.commentPause : Self.statusPause
    let byLog = Task { for await _ in changes { continuation.yield() } }
    let byClock = Task {
      repeat { continuation.yield() } while (try? await Task.sleep(for: pause)) != nil
    }
    continuation.onTermination = { _ in
      byLog.cancel()
      byClock.cancel()
    }
    return stream
  }

  private static func frames(_ events: [APIEvent]) throws -> String {
    try events.map { "id: \(EventID.of($0))\ndata: \(try APIRoutes.line($0))\n" }.joined()
  }
}

/// The status for all streams, so that many dashboards cost little more than one.
actor SharedStatus {
  private static let freshFor = Duration.milliseconds(100)

  private let environment: APIEnvironment
  private var making: Task<String, any Error>?
  /// Nil while it is being made.
  private var made: ContinuousClock.Instant?

  init(_ environment: APIEnvironment) { self.environment = environment }

  func frame() async throws -> String {
    if let making, made.map({ $0 + Self.freshFor > .now }) ?? true { return try await making.value }
    let task = Task {
      defer { made = .now }
      return try await "event: status\ndata: " + APIRoutes.line(environment.status()) + "\n"
    }
    (making, made) = (task, nil)
    return try await task.value
  }
}
