// `afloat adopt keepalived` – the agents take the VIPs over from keepalived, or give them back. The command only asks and watches.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

struct AdoptCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "adopt", abstract: "Take the virtual IPs over from running keepalived daemons, or give them back.",
    discussion: """
      First start the agents beside keepalived, with `adopt: keepalived` under `cluster:` in afloat.yaml; they claim no VIP yet. \
      This command takes over each VIP on the node that holds it. It stops keepalived on the standby nodes first, and then on the nodes that hold a VIP. \
      The agents continue if the command is interrupted; run it again to follow their progress.
      Exit status: 0 done, 1 failed or not finished, 2 refused.
      """)
  /// The command stops watching a step that takes longer.
  private static let patience = TimeSpan.seconds(60)

  enum Predecessor: String, CaseIterable, ExpressibleByArgument { case keepalived }

  @Argument(help: "The program that holds the addresses.")
  var program: Predecessor

  @Flag(help: "Only show each VIP's current and future holder, and any obstacles to the adoption.")
  var check = false

  @Flag(help: "Give the VIPs back, and start keepalived again.")
  var undo = false

  @Option(
    help: ArgumentHelp(
      "With --undo: hand all VIPs to keepalived on the given node, not on their former holders.", valueName: "node"))
  var to: String?

  @Flag(
    help:
      "Proceed despite non-fatal problems found by --check. Do not wait for unreachable members; you must power them off first."
  )
  var force = false

  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    if to != nil, !undo { throw ValidationError("--to needs --undo") }
  }

  func run() throws {
    let client = connection.client()
    let request = APIAdoptionRequest(undo: undo, to: to, check: check, force: force, by: Operator.name)
    var state: APIAdoption = try connection.post(Endpoints.adopt, request, by: client).value()
    if !check { state = try watch(from: state, client) }
    Terminal.write(connection.json ? try JSONLine.text(state) : Self.text(state))
    if !state.obstacles.isEmpty { throw ExitCode(2) }
    if undo, !check, !state.failures.isEmpty {
      throw CommandFailure("the undo failed on " + Words.printable(state.failures.joined(separator: "; ")))
    }
  }

  private func watch(from first: APIAdoption, _ client: AgentClient) throws -> APIAdoption {
    var (state, since) = (first, Clock.monotonic)
    var phase: AdoptionPhase?
    var said: Set<String> = []
    func say(_ line: String) {
      if !connection.json, said.insert(line).inserted { Terminal.write(Words.printable(line) + "\n") }
    }
    while !state.phase.isRest || !state.waiting.isEmpty {
      if state.phase != phase { (phase, since) = (state.phase, Clock.monotonic) }
      if !state.phase.isRest { say(state.phase.words) }
      if Clock.monotonic > since + .seconds(5) { for line in state.waiting { say("  waiting for \(line)") } }
      guard Clock.monotonic < since + Self.patience else {
        throw CommandFailure(
          "this command timed out, but the agents will continue on their own (repeat the command to follow them); still waiting for: "
            + Words.printable(state.waiting.joined(separator: "; ")))
      }
      Threads.sleep(.milliseconds(50))
      state = try client.get(Endpoints.adoption)
    }
    return state
  }

  private static func text(_ state: APIAdoption) -> String {
    var vips = Table([
      ("VIP", .left), ("KEEPALIVED", .left), (state.phase == .watching ? "AFLOAT WOULD CHOOSE" : "AFLOAT", .left),
    ])
    for vip in state.vips {
      vips.add(
        Cell(vip.name), Cell(vip.keepalived.isEmpty ? "-" : vip.keepalived.joined(separator: ", ")),
        Cell(vip.afloat ?? "-"))
    }
    var nodes = Table([("NODE", .left), ("KEEPALIVED", .left), ("NOTES", .left)])
    for node in state.nodes {
      nodes.add(Cell(node.name), Cell(node.keepalived.rawValue), Cell(node.notes.joined(separator: "; ")))
    }
    let lines = state.waiting.map { "waiting for \($0)" } + state.obstacles.map { "obstacle: \($0)" }
    return [state.phase.words + "\n", vips.text(.ofOutput), nodes.text(.ofOutput)].joined(separator: "\n")
      + lines.map { Words.printable($0) + "\n" }.joined()
  }
}
