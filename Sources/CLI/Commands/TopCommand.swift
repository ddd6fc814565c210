// `afloat top` – rates and latencies as they are, every second.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

struct TopCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "top", abstract: "Watch VIPs, rates, latencies and servers of this node.",
    discussion: """
      All rates and times cover the last interval. P50, P90 and P99 are the times
      from a request to the first byte of its response. Ctrl-C exits.
      A narrow terminal shows the most important columns; a pipe gets all of them.
      --clients counts requests and TCP connections of the last 10 to 20 seconds,
      also refused ones. Under load, its numbers are estimates.
      """)

  @OptionGroup var connection: ConnectionOptions
  @Flag(help: "Show the busiest clients of all members instead.")
  var clients: Bool = false
  @Flag(help: "Show one interval and exit.")
  var once = false
  @Option(
    help: ArgumentHelp(
      "Time between updates, from 0.2 to 3600 (--json prints one line per update).", valueName: "seconds"))
  var interval = 1.0

  func validate() throws {
    guard (0.2...3_600).contains(interval) else { throw ValidationError("--interval must be from 0.2 to 3600 seconds") }
  }

  func run() throws {
    let client = connection.client()
    if clients { return try watchClients(client) }
    if let status = try? client.get(Endpoints.status), status.membership != nil, status.listeners.isEmpty {
      throw CommandFailure(
        "this server has no listeners, so it has no traffic statistics (run `afloat top` on a core member)")
    }
    var before = try client.get(Endpoints.figures)
    while true {
      // Behind a signal the pause is shorter, and the interval as long as it was.
      Terminal.pause(.nanoseconds(Int64(interval * 1e9)))
      let now = try client.get(Endpoints.figures)
      let status = try client.get(Endpoints.status)
      let top = TopFigures(status, from: before, to: now, time: .now)
      try show(top) { $0.top(top) }
      if once { return }
      before = now
    }
  }

  private func watchClients(_ client: AgentClient) throws {
    try client.checkScope(of: "top --clients")
    while true {
      let busiest: APIClients = try client.get(Endpoints.clients)
      try show(busiest) { $0.clients(busiest) }
      if once { return }
      Terminal.pause(.nanoseconds(Int64(interval * 1e9)))
    }
  }

  private func show(_ value: some Encodable, _ render: (Views) -> String) throws {
    if connection.json { return Terminal.write(try JSONLine.text(value)) }
    let text: String = render(connection.views)
    if once || !Terminal.outputIsTerminal { return Terminal.write(once ? text : text + "\n") }
    // Home, and what is left of the last picture cleared: no flicker.
    Terminal.write("\u{1b}[H" + text.replacing("\n", with: "\u{1b}[K\n") + "\u{1b}[J")
  }
}
