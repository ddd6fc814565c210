// `afloat switch` – sends a route's traffic to another pool, and back.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel

struct SwitchCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "switch", abstract: "Send a route's traffic to another pool at once, on every node.",
    discussion: """
      Give the route's name, or LISTENER/INDEX if it has none; LISTENER/default is the listener's own pool. Requests in
      flight finish on the old pool. The override survives reloads and restarts.
      To undo it, use --back or switch to the configured pool.
      --back also clears the override of a route that no longer exists.
      With --to, only a percentage of the clients goes to the pool. If you raise the percentage, those clients stay there.
      Example: afloat switch web/default green
      Example: afloat switch shop --to canary=25
      """)

  @Argument(help: "The route.")
  var route: String

  @Argument(help: "The pool.", completion: .names(.pools))
  var pool: String?

  @Option(
    help: .init("Send this percentage of the clients to the pool.", valueName: "pool=percent"), transform: Self.share)
  var to: APIShare?

  @Flag(help: "Switch back to the configured pool.")
  var back = false

  @OptionGroup var force: ForceOption
  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    if pool == nil && to == nil && !back {
      throw ValidationError(
        "no pool was given (specify the pool to switch to, or use --back to return to the configured pool)")
    }
    if pool != nil && back { throw ValidationError("give either a pool or --back, not both") }
    if to != nil && (pool != nil || back) {
      throw ValidationError("--to already names a pool, so it cannot be combined with a pool argument or with --back")
    }
  }

  @Sendable private static func share(_ text: String) throws -> APIShare {
    let parts = text.dropLast(text.last == "%" ? 1 : 0).split(separator: "=", omittingEmptySubsequences: false)
    guard parts.count == 2, !parts[0].isEmpty, let percent = Int(parts[1]), (0...100).contains(percent) else {
      throw ValidationError("write a pool and a whole percentage from 0 to 100, for instance canary=25")
    }
    return APIShare(pool: String(parts[0]), percent: percent)
  }

  func run() throws {
    let client = connection.client()
    var request = APISwitchRequest(route: route, pool: pool, back: back ? true : nil, by: Operator.name)
    (request.to, request.force) = (to, force.force)
    let response = try client.ask(Endpoints.switchRoute, request)
    if connection.json { return Terminal.write(connection.line(response.bytes)) }
    let answer: APISwitchAnswer = try response.value()
    let words =
      answer.pool.isEmpty
      ? "there is no route \(answer.route) that forwards to a pool; any override left from an earlier switch was removed"
      : "\(answer.route) goes to \(answer.shares?.words ?? answer.pool)\(answer.configured ? ", as configured" : "")"
    Terminal.write(Words.printable(words) + "\n")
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
