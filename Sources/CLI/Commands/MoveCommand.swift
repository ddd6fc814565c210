// `afloat move` – a planned handover, with the gap that was measured.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

struct MoveCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "move", abstract: "Hand a virtual IP or a service over to another node, or change a pool's writer.",
    discussion: """
      If a service and a virtual IP share the name, the service moves with its VIP.
      With `failover: manual`, use this command to replace a leader that has failed.
      For a VIP in a cloud, the command waits up to 90 s for the cloud, and exits with 1 if it does not follow.
      With BGP, it waits up to 10 s for the announcement.
      For a pool with `balance: one`, name the pool and one of its servers.
      Example: afloat move web n2
      """)

  @Argument(
    help: "The name of the virtual IP or the service, or pool/NAME.", completion: .names(.vips, .services, .writerPools)
  )
  var name: String

  @Argument(help: "The new holder, leader or writer.", completion: .names(.moveTargets))
  var node: String

  @Flag(
    help: "Move a service even to a site that is unhealthy for its DNS names, or a BGP VIP across a failing tunnel.")
  var force = false

  @Flag(help: "Only run the preflight, and show what would happen.")
  var check: Bool = false

  @OptionGroup var connection: ConnectionOptions

  /// A large database has to end in order.
  static let timeout = TimeSpan.seconds(80)

  func run() throws {
    let client = connection.client(timeout: Self.timeout)
    if check { return try preflight(client) }
    let services: [APIService] = (try? client.get(Endpoints.services)) ?? []
    let hasUnits: Bool = services.contains {
      ($0.name == name || $0.vip == name) && $0.kind == ServiceConfiguration.Kind.unit.rawValue
    }
    let response = try connection.client(timeout: Self.timeout + (hasUnits ? ServiceConfiguration.longestStop : .zero))
      .ask(Endpoints.move, APIMoveRequest(vip: name, to: node, force: force ? true : nil))
    let answer: APIMoveAnswer = try response.value()
    if connection.json { Terminal.write(connection.line(response.bytes)) } else { show(answer) }
    if answer.pool == nil, let confirmation = try client.waitForReach(after: answer), !connection.json {
      Terminal.write(Words.printable(confirmation) + "\n")
    }
  }

  private func preflight(_ client: AgentClient) throws {
    struct Question: Codable {
      var vip: String
      var to: String
      var force: Bool
      var check: Bool = true
    }
    let response = try client.ask(
      APIEndpoint<Question, Preflight>(post: Endpoints.move.path), Question(vip: name, to: node, force: force))
    if connection.json { return Terminal.write(connection.line(response.bytes)) }
    let found: Preflight = try response.value()
    let lines: [String] =
      ["\(name) would move to \(node)"] + found.steps.map { "  \($0)" } + found.warnings.map { "warning: \($0)" }
    Terminal.write(lines.map { Words.printable($0) + "\n" }.joined())
  }

  private func show(_ answer: APIMoveAnswer) {
    let from = answer.from.map { " from \($0)" } ?? ""
    let gap =
      answer.gapMilliseconds.map {
        ", \(Words.milliseconds($0)) without a \(answer.pool != nil ? "writer" : answer.service == nil ? "holder" : "leader")"
      } ?? ""
    let reset = answer.reset.map { ", \($0) connection\($0 == 1 ? "" : "s") reset" } ?? ""
    let subject: String = answer.pool.map { "the writer of \($0)" } ?? answer.service ?? answer.vip
    Terminal.write(Words.printable("\(subject) moved\(from) to \(answer.to)\(gap)\(reset)") + "\n")
    for warning in answer.warnings ?? [] { Terminal.write(Words.printable("warning: \(warning)") + "\n") }
  }
}
