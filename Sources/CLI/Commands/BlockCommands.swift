// `afloat block`, `afloat unblock` and `afloat blocks` – clients that all members refuse for a while.

internal import APIModel
internal import ArgumentParser
internal import Kernel
internal import Primitives
internal import Settings

struct BlockCommand: ParsableCommand {
  static let configuration: CommandConfiguration = CommandConfiguration(
    commandName: "block", abstract: "Block a client on all members for a while.",
    discussion: """
      The balancers reset the client's connections. Behind a trusted proxy, its requests get 403. \
      Members, VIPs, servers and trusted proxies cannot be blocked. \
      Exit status 1 if the block is not in effect on a running member. A member that is down gets it when it returns.
      """)

  @Argument(help: "An address or a network, such as 203.0.113.7 or 2001:db8:1::/64.") var network: String
  @Option(
    name: .customLong("for"),
    help: ArgumentHelp("How long the block lasts, such as 90s, 10m, 1h or 7d.", valueName: "duration"))
  var duration: String = "1h"
  @OptionGroup var connection: ConnectionOptions

  func run() throws {
    guard let seconds: Int64 = Quantities.longSeconds(duration), seconds > 0 else {
      throw ValidationError("--for \(duration) is invalid: use a duration such as 90s, 10m, 1h or 7d")
    }
    try connection.client().checkScope(of: "block")
    try connection.changeBlock(Endpoints.block, APIBlockRequest(network: network, seconds: seconds, by: Operator.name))
    {
      "blocked \($0.network) for \(duration)"
    }
  }
}

struct UnblockCommand: ParsableCommand {
  static let configuration: CommandConfiguration = CommandConfiguration(
    commandName: "unblock", abstract: "Lift a block on all members.",
    discussion: "Exit status 1 if a running member has not lifted it. A block that does not exist is no error.")

  @Argument(help: "The address or network, as `afloat blocks` lists it.") var network: String
  @OptionGroup var connection: ConnectionOptions

  func run() throws {
    try connection.client().checkScope(of: "unblock")
    try connection.changeBlock(Endpoints.unblock, APIUnblockRequest(network: network, by: Operator.name)) {
      $0.changed ? "unblocked \($0.network)" : "\($0.network) has no block of its own"
    }
  }
}

struct BlocksCommand: ParsableCommand {
  static let configuration: CommandConfiguration = CommandConfiguration(
    commandName: "blocks", abstract: "List the blocked clients, the newest first.")

  @OptionGroup var connection: ConnectionOptions

  func run() throws {
    try connection.client().checkScope(of: "blocks")
    try connection.show(Endpoints.blocks) { views, list in
      if list.blocks.isEmpty { return "no client is blocked\n" }
      var table: Table = Table([("CLIENT", .left), ("BLOCKED", .left), ("EXPIRES", .left), ("BY", .left)])
      for block in list.blocks {
        table.add(
          Cell(block.network, .strong), Cell(Words.ago(block.since, now: views.now)),
          Cell(Words.until(block.until, now: views.now)), Cell(block.by))
      }
      return table.text(views.style)
    }
  }
}

extension ConnectionOptions {
  fileprivate func changeBlock<Request>(
    _ endpoint: APIEndpoint<Request, APIBlockAnswer>, _ request: Request, summary: (APIBlockAnswer) -> String
  ) throws {
    let response = try client().ask(endpoint, request)
    let answer: APIBlockAnswer = try response.value()
    let gap: String = answer.changed ? ", but not on all members" : " here, but another member may have one"
    var lines: [String] = [summary(answer) + (answer.failed.isEmpty ? "" : gap)]
    lines += answer.pending.map { "\($0) is down, and gets this change when it returns" }
    lines += answer.warnings.map { "warning: \($0)" }
    Terminal.write(json ? line(response.bytes) : lines.map { Words.printable($0) + "\n" }.joined())
    guard !answer.failed.isEmpty else { return }
    Terminal.write(answer.failed.map { "afloat: \(Words.printable($0))\n" }.joined(), toError: true)
    throw ExitCode(1)
  }
}
