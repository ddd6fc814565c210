// `afloat leave` – drains this server, takes it out of the core's register and discards its key.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct LeaveCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "leave", abstract: "Take this server out of its zone.",
    discussion: """
      Waits for this server's turn to drain (see cluster.max_draining), and until its connections have finished. Afterwards, its
      name can be reused.
      Exit status: 0 left, 1 failed, 2 usage; 3 to 5 the drain failed (see `afloat drain --help`), so the server has not left.
      Example: afloat leave --wait 3m --deadline 1m --on-deadline force
      """)

  @Flag(help: "Do not drain first.")
  var now = false

  @Option(
    help: ArgumentHelp("Give up if the drain is still refused after this long, up to 24h.", valueName: "duration"))
  var wait: String = "1h"

  @OptionGroup var deadline: DeadlineOptions

  @Flag(
    help:
      "Only delete this server's key, without telling the cluster. Use it on a cloned machine, or if the cluster is gone."
  )
  var force = false

  @Option(
    help: ArgumentHelp(
      "With --force, if no agent is running: the state directory (default: /var/lib/afloat).", valueName: "directory"))
  var stateDir: String?

  @OptionGroup var connection: ConnectionOptions

  /// A forced drain fails 10 s after its deadline. This is a little more, so the drain's own result comes first.
  private static let timeAfterDeadline: TimeSpan = .seconds(12)

  func validate() throws {
    _ = try Quantities.waitingTime(wait, of: "--wait")
    try deadline.requireDeadlineForForce()
    if deadline.areGiven, now || force {
      throw ValidationError("--now and --force leave without a drain, so omit --deadline and --on-deadline")
    }
  }

  func run() throws {
    let local = try LocalNode(connection.client(), stateDirectory: stateDir)
    if force, local.agent == nil { return try discardKey(local) }
    if !force, !now { try drain() }
    let request = APILeaveRequest(force: force ? true : nil)
    if let answer: APIZoneAnswer = try connection.order(Endpoints.leave, request) { show(answer) }
  }

  private func drain() throws {
    let client = connection.client(timeout: .seconds(30))
    // Other nodes refuse this question, so a core member is never drained by mistake.
    let hasCore: Bool = try client.get(Endpoints.membership).core.contains { $0.fault == nil }
    let answer: APIDrainAnswer
    var request: APIDrainRequest = APIDrainRequest(
      reason: "it leaves the zone", deadlineMilliseconds: try deadline.milliseconds(),
      onDeadline: try deadline.action(),
      by: Operator.name)
    request.leaving = true
    // A shutdown may cut an unattended leave short. If the machine starts again, it is meant to serve.
    request.untilHealthy = request.onDeadline == .force ? true : nil
    let askedAt: Instant
    do {
      let asked = try DrainCommand.ask(
        request, connection, within: hasCore ? try Quantities.waitingTime(wait, of: "--wait") : .zero)
      (answer, askedAt) = (try asked.response.value(), asked.askedAt)
    } catch let failure as CommandFailure {
      let remedy =
        failure.exitStatus == DrainCommand.Exit.refused
        ? "--now to leave without a drain" : "--force to leave without telling the core members"
      throw CommandFailure("\(failure); run afloat leave \(remedy)", exitStatus: failure.exitStatus)
    }
    // A server cannot change the deadline of a drain that was asked for on a member.
    let limit: TimeSpan? = request.deadlineMilliseconds.flatMap {
      $0 == 0 ? nil : .milliseconds($0) + Self.timeAfterDeadline
    }
    do { try DrainCommand.watch(answer, askedAt: askedAt, connection, printsResult: false, limit: limit) } catch let
      status as ExitCode
    {
      throw CommandFailure(
        "this server has not left, since its drain has not finished (to leave without waiting, run afloat leave --now)",
        exitStatus: status.rawValue)
    }
  }

  private func discardKey(_ local: LocalNode) throws {
    let hadKey = Files.exists(local.keyPath)
    do { try Files.remove(local.keyPath) } catch { throw CommandFailure("\(error) (run as root)") }
    guard hadKey else {
      throw CommandFailure(
        "this machine has not joined a zone: there is no \(local.keyPath) (if the state directory is elsewhere, pass --state-dir)"
      )
    }
    let answer = APIZoneAnswer(
      names: [],
      warnings: [
        "the core members were not notified: they list this server until you run `afloat forget NAME` on one of them "
          + "(do not run that if this machine is a clone: it would remove the original)"
      ])
    if connection.json { Terminal.write(try JSONLine.text(answer)) } else { show(answer) }
  }

  private func show(_ answer: APIZoneAnswer) {
    Terminal.write(Words.printable("\(answer.names.first ?? "this machine") has left the zone") + "\n")
    connection.warn(answer.warnings)
  }
}
