// `afloat events` – the durable log of this node: every transition with its cause and times.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct EventsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "events", abstract: "Show the event log: what happened, why, and how long each step took.",
    discussion: """
      Prints the newest \(newestOnTerminal) events on a terminal, and up to 200 when piped or with --json, unless --since
      or --limit is given. Times are in UTC.
      Example: afloat events --since 15:20
      """)

  private static let newestOnTerminal = 20
  /// As many as the agent has in memory.
  private static let most = 2_000

  @Flag(name: [.customShort("f"), .long], help: "Keep printing new events.")
  var follow = false

  @Option(
    help: ArgumentHelp(
      "Only events since this time: 10m, 15:20 (UTC), \"2026-12-18 15:20\" or 2026-12-18T15:20:30Z.", valueName: "when")
  )
  var since: String?

  @Option(
    name: [.customShort("n"), .long],
    help: ArgumentHelp("Show at most this many events, the newest ones.", valueName: "count"))
  var limit: Int?

  @OptionGroup var connection: ConnectionOptions

  private func start() throws -> APITime? {
    guard let since else { return nil }
    guard let time = SinceOption.parse(since, now: .now) else {
      throw ValidationError("--since \"\(since)\" is not \(SinceOption.shapes)")
    }
    return time
  }

  func validate() throws {
    _ = try start()
    if let limit, !(1...Self.most).contains(limit) { throw ValidationError("--limit must be from 1 to \(Self.most)") }
  }

  /// How many to ask for at first; nil: as many as the agent gives by itself.
  private var firstLimit: Int? {
    if let limit { return limit }
    if since != nil { return Self.most }
    return Terminal.outputIsTerminal && !connection.json ? Self.newestOnTerminal : nil
  }

  func run() throws {
    var newest = try start()
    let client = connection.client()
    var seen: [APIEvent] = []
    var limit = firstLimit
    while true {
      let response = try client.ask(
        Endpoints.events.query(["since": newest?.description, "limit": limit?.description]))
      if connection.json, !follow { return Terminal.write(connection.line(response.bytes)) }
      let events = try response.value()
      let fresh = events.filter { !seen.contains($0) }
      Terminal.write(connection.json ? try jsonLines(fresh) : connection.views.events(fresh))
      guard follow else {
        if self.limit == nil, since == nil, limit == events.count {
          Terminal.write(
            "showing the newest \(events.count) events; use --limit 200 or --since 10m for more\n", toError: true)
        }
        return
      }
      limit = nil
      // The API's times have milliseconds: those of the last one come again and are known.
      newest = events.last?.time ?? newest
      seen = events.filter { $0.time.unixNanoseconds / 1_000_000 == (newest?.unixNanoseconds ?? 0) / 1_000_000 }
      Terminal.pause(.milliseconds(500))
    }
  }

  private func jsonLines(_ events: [APIEvent]) throws -> String {
    try events.map { try JSONLine.text($0) }.joined()
  }
}
