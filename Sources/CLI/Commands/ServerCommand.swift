// `afloat server` – takes a server out of its pool on every node, and back.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct ServerCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "server",
    abstract: "Drain a server, put it into maintenance, make it ready, or set its weight, on every node.",
    discussion: """
      drain  no new clients; open connections finish, and clients with a sticky cookie move after the pool's `sticky_grace`
      maint  no new requests or connections, also for sticky clients
      ready  back into service
      weight N  its share of new clients, 0 to 1000; `weight default` restores the configured weight

      The override survives reloads and restarts. Example: afloat server app/s1 drain --wait

      With --wait, the exit status is 4 if the time passes. The override then stays.
      """)

  @Argument(help: ArgumentHelp("The server.", valueName: "pool/server"), completion: .names(.poolServers))
  var server: String

  @Argument(help: ArgumentHelp("drain, maint, ready or weight.", valueName: "state"))
  var state: String

  @Argument(
    help: ArgumentHelp(
      "The value for `weight`: 0 to 1000, or `default` for the configured weight.", valueName: "weight"))
  var weight: String?

  @Flag(
    help: "After drain or maint, wait until no node uses the server. After ready, wait until it has passed a new check."
  )
  var wait: Bool = false

  @Option(help: ArgumentHelp("How long --wait waits at most. (default: 10m)", valueName: "duration"))
  var timeout: String?

  @OptionGroup var force: ForceOption
  @OptionGroup var connection: ConnectionOptions

  private func request() throws -> APIServerRequest {
    let parts = server.split(separator: "/", omittingEmptySubsequences: false)
    guard parts.count == 2, !parts[0].isEmpty, !parts[1].isEmpty else {
      throw ValidationError("\"\(server)\" is not POOL/SERVER; see afloat pools")
    }
    let (pool, name) = (String(parts[0]), String(parts[1]))
    if state == "weight" {
      guard let weight, let number = weight == "default" ? -1 : Int(weight),
        weight == "default" || (0...1_000).contains(number)
      else { throw ValidationError("weight takes a number from 0 to 1000, or default") }
      return APIServerRequest(pool: pool, server: name, weight: number, by: Operator.name)
    }
    guard let order = ServerAdministration(rawValue: state) else {
      throw ValidationError("\"\(state)\" is not drain, maint, ready or weight N")
    }
    if let weight {
      throw ValidationError("\(state) takes no number (to set a weight, run afloat server \(server) weight \(weight))")
    }
    return APIServerRequest(pool: pool, server: name, state: order, by: Operator.name)
  }

  /// Nil without --wait.
  private func waitingTime() throws -> TimeSpan? {
    if wait, state == "weight" { throw ValidationError("--wait needs drain, maint or ready") }
    guard let timeout else { return wait ? .seconds(600) : nil }
    guard wait, let span: TimeSpan = Quantities.duration(timeout), span <= .seconds(24 * 3600) else {
      throw ValidationError("--timeout needs --wait, and a duration of up to 24h, such as 90s")
    }
    return span
  }

  func validate() throws { _ = (try request(), try waitingTime()) }

  func run() throws {
    let client = connection.client()
    var request: APIServerRequest = try request()
    request.force = force.force
    let response = try client.ask(Endpoints.server, request)
    if connection.json { Terminal.write(connection.line(response.bytes)) } else { show(try response.value()) }
    guard let span: TimeSpan = try waitingTime() else { return }
    try ServerWait(request: request, client: client).run(within: span, isQuiet: connection.json)
  }

  private func show(_ answer: APIServerAnswer) {
    let words =
      switch answer.state {
      case nil: (answer.weight ?? -1) < 0 ? "has its configured weight again" : "has weight \(answer.weight ?? 0)"
      case .ready: "is ready again"
      case .drain: "gets no new clients; its open connections finish"
      case .maint: "is in maintenance: it gets no new requests or connections"
      }
    Terminal.write(Words.printable("\(answer.pool)/\(answer.server) \(words)") + "\n")
    if let warning = answer.warning { Terminal.write(Words.printable("warning: \(warning)") + "\n") }
    for line in answer.unwritten ?? [] { Terminal.write(Words.printable(line) + "\n") }
    if !answer.pending.isEmpty {
      Terminal.write(
        Words.printable(
          "not confirmed yet by \(answer.pending.joined(separator: ", ")); each node applies the change once it is reachable"
        )
          + "\n")
    }
  }
}

/// For orders that take servers from a pool.
struct ForceOption: ParsableArguments {
  @Flag(help: "Go on even if a VIP would lose its holder.")
  var force: Bool = false
}
