// `afloat dns move` – makes another site the active site of DNS names.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

struct DNSMoveCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "move", abstract: "Move DNS names to another site.",
    discussion: """
      Names that share a pool move together. Run it on any node of any site.
      With `failover: manual`, use this command at the surviving site after a site has failed.
      Examples: afloat dns move www shop helsinki; afloat dns move --all helsinki
      """)

  @Argument(help: ArgumentHelp("The DNS names, followed by the new site.", valueName: "names-and-site"))
  var words: [String]

  @Flag(help: "Move all DNS names.")
  var all = false

  @Flag(help: "Show what would move and the risks, and change nothing.")
  var check = false

  @OptionGroup var connection: ConnectionOptions

  /// Above the agent's own limit at the longest `dns.dead_after`.
  private static let timeout = TimeSpan.seconds(200)

  func validate() throws {
    guard all ? words.count == 1 : words.count > 1 else {
      throw ValidationError("write either `afloat dns move NAME... SITE` or `afloat dns move --all SITE`")
    }
  }

  func run() throws {
    var request = APIDNSMoveRequest(to: words[words.count - 1])
    (request.names, request.all, request.check, request.by) = (Array(words.dropLast()), all, check, Operator.name)
    let response = try connection.client(timeout: Self.timeout).ask(Endpoints.moveDNS, request)
    if connection.json { return Terminal.write(connection.line(response.bytes)) }
    let move: APIDNSMove = try response.value()
    func list(_ names: [String]) -> String { names.count > 10 ? "\(names.count) names" : names.joined(separator: ", ") }
    var lines: [String] = []
    if !move.moved.isEmpty { lines.append("\(list(move.moved)) \(check ? "would move" : "moved") to \(move.to)") }
    if !move.unchanged.isEmpty { lines.append("already at \(move.to): \(list(move.unchanged))") }
    Terminal.write((lines + move.warnings.map { "warning: \($0)" }).map { Words.printable($0) + "\n" }.joined())
  }
}
