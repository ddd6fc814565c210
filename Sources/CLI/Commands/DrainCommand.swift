// `afloat drain` – asks for the drain, then watches it: what is still in the way, until the node is empty.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct DrainCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "drain",
    abstract: "Empty a node for maintenance: move its virtual IPs, and drain its servers and connections.",
    discussion: """
      Waits until the node is empty and even slow clients have received their responses. Ctrl-C does not cancel the
      drain. The drain survives restarts of the agent and ends with `afloat undrain`.
      A drain is refused if it would leave a pool without a working server, or a virtual IP without an eligible node.
      Exit status: 0 drained, 1 cancelled or a unit was killed, 2 usage error, 3 refused, 4 deadline passed, \
      5 the agent is unreachable or cannot save the drain.
      Example: afloat drain n1 --reason "new kernel" --deadline 5m
      """)

  @Argument(help: "A member, or a server of the zone (default: this node).", completion: .names(.members, .zoneServers))
  var node: String?

  @Option(help: ArgumentHelp("The reason, shown to other operators.", valueName: "text"))
  var reason: String?

  @OptionGroup var deadline: DeadlineOptions

  @Flag(help: "Only show what would happen.")
  var check = false

  @Flag(help: "Do not wait for the drain to finish.")
  var detach = false

  @Flag(help: "The drain ends when the node has rebooted.")
  var untilReboot = false

  @Flag(help: "The drain ends when the node has rebooted and its health checks pass.")
  var untilHealthy = false

  @Flag(help: "If the drain is refused (for example by cluster.max_draining), wait until it is allowed.")
  var queue = false

  @Option(help: ArgumentHelp("With --queue: give up after this long, up to 24h.", valueName: "duration"))
  var queueTimeout = "1h"

  @Flag(help: "Drain even if a safety rule forbids it; needs --yes.")
  var force = false

  @Flag(help: "Confirm --force.")
  var yes = false

  @OptionGroup var connection: ConnectionOptions

  enum Exit { static let usage: Int32 = 2, refused: Int32 = 3, deadline: Int32 = 4, notRecorded: Int32 = 5 }

  func request() throws -> APIDrainRequest {
    if force, !yes { throw ValidationError("--force overrides a safety rule; add --yes if you mean it") }
    var request = APIDrainRequest(
      node: node, reason: reason, deadlineMilliseconds: try deadline.milliseconds(), onDeadline: try deadline.action(),
      check: check ? true : nil,
      untilReboot: untilReboot || untilHealthy ? true : nil, force: force ? true : nil, by: Operator.name)
    request.untilHealthy = untilHealthy ? true : nil
    return request
  }

  private func queueTime() throws -> TimeSpan {
    let span: TimeSpan = try Quantities.waitingTime(queueTimeout, of: "--queue-timeout")
    return queue ? span : .zero
  }

  func validate() throws { _ = (try request(), try queueTime()) }

  /// Repeats a refused request for up to `span`. A refusal that has an override goes by the present state, which may change.
  /// `askedAt` is the start of the accepted request, so the drain's duration leaves out the time in the queue.
  static func ask(_ request: APIDrainRequest, _ connection: ConnectionOptions, within span: TimeSpan) throws
    -> (response: AgentClient.Answer<APIDrainAnswer>, askedAt: Instant)
  {
    let deadline = Clock.monotonic + span
    var told = ""
    while true {
      let askedAt: Instant = Clock.monotonic
      do {
        return (try connection.client(timeout: .seconds(30)).ask(Endpoints.drain, request), askedAt)
      } catch let fault as ClientFault {
        // The agent may restart while this command waits.
        if case .unreachable = fault, !told.isEmpty, Clock.monotonic < deadline {
          Terminal.pause(.seconds(1))
          continue
        }
        guard case .refused(let status, let error) = fault, status == 503 || error.override != nil,
          Clock.monotonic < deadline
        else {
          throw CommandFailure(fault.description, exitStatus: exitStatus(of: fault))
        }
        if exchange(&told, with: error.error) != error.error {
          Terminal.write(connection.views.lines("waiting: \(told)"), toError: true)
        }
        // A server may ask once in 5 s, and many may wait together.
        Terminal.pause(min(.milliseconds(.random(in: 5_000...7_000)), max(.zero, deadline - Clock.monotonic)))
      }
    }
  }

  func run() throws {
    let response: AgentClient.Answer<APIDrainAnswer>
    let askedAt: Instant
    do { (response, askedAt) = try Self.ask(try request(), connection, within: try queueTime()) } catch let failure
      as CommandFailure where !connection.json
    {
      Terminal.write(connection.views.lines("afloat: \(failure)"), toError: true)
      throw ExitCode(failure.exitStatus)
    }
    let answer: APIDrainAnswer = try response.value()
    if check || detach || !answer.recorded {
      if connection.json { return Terminal.write(connection.line(response.bytes)) }
      Terminal.write(
        connection.views.lines("\(answer.node) \(answer.recorded ? "is being drained" : "would be drained")"))
      for step in answer.steps { Terminal.write(connection.views.lines(step, indent: 2)) }
      return
    }
    try Self.watch(answer, askedAt: askedAt, connection)
  }

  static func exitStatus(of fault: ClientFault) -> Int32 {
    switch fault {
    case .refused(409, _): Exit.refused
    case .refused(400...499, _): Exit.usage
    case .refused, .unreachable: Exit.notRecorded
    }
  }

  /// Returns once the node is empty. `printsResult`: --json prints the drain at its end.
  /// `limit` bounds the wait for a drain that has another deadline than the caller asked for.
  static func watch(
    _ answer: APIDrainAnswer, askedAt: Instant, _ connection: ConnectionOptions, printsResult: Bool = true,
    limit: TimeSpan? = nil
  ) throws {
    Terminal.onInterrupt(
      say: "\nstopped watching; the drain continues (see `afloat status`)\n")
    let started = Clock.monotonic
    var progress = DrainProgress(node: answer.node, isTerminal: Terminal.outputIsTerminal, views: connection.views)
    if !connection.json {
      for step in answer.steps { Terminal.write(connection.views.lines(step, indent: 2)) }
    }
    var lastContact = Clock.monotonic
    while true {
      do {
        // The list has no server that is cut off, and such a drain is finished at once.
        let done: [APIDrain]? = answer.drain.flatMap { $0.phase == .drained ? [$0] : nil }
        let drains: [APIDrain] = try done ?? connection.client(timeout: .seconds(5)).get(Endpoints.drains)
        lastContact = Clock.monotonic
        let drain = drains.first { $0.node == answer.node }
        let elapsed = (Clock.monotonic - askedAt).nanoseconds / 1_000_000_000
        let step = progress.update(drain, elapsedSeconds: elapsed)
        if !connection.json { Terminal.write(step.text) }
        if let exitStatus = step.exitStatus {
          if connection.json, printsResult, let drain { Terminal.write(try DrainProgress.json(drain)) }
          if exitStatus == 0 { return }
          throw ExitCode(exitStatus)
        }
      } catch let fault as ClientFault {
        // The agent may be restarting, which does not end the drain.
        guard Clock.monotonic - lastContact < .seconds(60) else {
          throw CommandFailure("stopped watching: \(fault); the drain is recorded and continues")
        }
      }
      if let limit, Clock.monotonic - started >= limit { throw ExitCode(Exit.deadline) }
      Terminal.pause(.milliseconds(200))
    }
  }
}
