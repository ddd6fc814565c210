// `afloat rolling` – hands a run to the agent, or steers the one that it has, and then watches it.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import FoundationEssentials
internal import Kernel
internal import Primitives
internal import Settings

struct RollingCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rolling",
    abstract: "For each node in turn: drain it, run a command or reboot, and wait until it is back.",
    discussion: """
      Your command runs on this machine, once per node, as root, with AFLOAT_NODE and AFLOAT_ADDRESS set. The run stops at \
      the first node that fails, and leaves that node drained. \
      The run survives a restart of this machine; Ctrl-C only stops watching. Without options, \
      `afloat rolling` watches the current run. With --deadline or --on-deadline, the deadline limits each drain instead of --timeout.
      Exit status: 0 done, 1 no agent, 2 usage, 3 refused, 4 stopped by a failure, 5 the run could not be saved to disk, \
      6 cancelled, 7 done but some nodes were skipped.
      Example: afloat rolling --label app -- sh -c 'ssh $AFLOAT_ADDRESS systemctl restart app'
      """)

  @Option(
    name: .customLong("label"),
    help: ArgumentHelp(
      "Act on all servers with this label; `--label core` selects the cluster's members.", valueName: "label"))
  var labels: [String] = []
  var label: String? { labels.first }

  @Option(
    parsing: .upToNextOption,
    help: ArgumentHelp("Act on these nodes, in this order; the local node goes last.", valueName: "name"))
  var node: [String] = []

  @Option(help: ArgumentHelp("How many nodes at a time, up to cluster.max_draining (default: 1).", valueName: "count"))
  var parallel: Int?

  @Option(help: ArgumentHelp("How long each step may take on a node (default: 10m).", valueName: "duration"))
  var timeout: String?

  @OptionGroup var deadline: DeadlineOptions

  @Flag(help: "Reboot each node instead of running a command.")
  var reboot = false

  @Flag(help: "Only show the plan.")
  var check = false

  @Flag(help: "Return at once; the run continues in the background.")
  var detach = false

  @Flag(help: "Show the last run, without watching.")
  var status = false

  @Flag(help: "Continue a stopped run, at the node that failed.")
  var resume = false

  @Flag(help: "With --resume: skip the failed node, and leave it as it is.")
  var skip = false

  @Flag(
    help:
      "End the run once the nodes in progress finish. A second --cancel kills the running commands and leaves those nodes drained."
  )
  var cancel = false

  @OptionGroup var connection: ConnectionOptions

  @Argument(parsing: .postTerminator, help: "The command, after --.")
  var command: [String] = []

  private var starts: Bool {
    label != nil || !node.isEmpty || reboot || !command.isEmpty || check || parallel != nil || timeout != nil
      || deadline.areGiven
  }

  func validate() throws {
    if labels.count > 1 { throw ValidationError("give --label once") }
    guard [starts, status, resume, cancel].count(where: { $0 }) <= 1 else {
      throw ValidationError("--status, --resume, --cancel and the options of a new run are mutually exclusive")
    }
    if skip, !resume { throw ValidationError("--skip needs --resume") }
    guard starts else { return }
    try deadline.requireDeadlineForForce()
    guard node.isEmpty != (label == nil) else {
      throw ValidationError("select the nodes with either --label or --node")
    }
    guard reboot == command.isEmpty else { throw ValidationError("give either --reboot or a command after --") }
    if let timeout, Quantities.duration(timeout) == nil {
      throw ValidationError("--timeout \(timeout) is not a duration such as 10m")
    }
  }

  func run() throws {
    var run = try ask()
    let warnings = run.warnings
    for warning in warnings where !connection.json {
      Terminal.write(connection.views.lines("warning: \(Words.printable(warning))"))
    }
    if !(check || detach || status) {
      if cancel, run.state == .stopping, !connection.json {
        Terminal.write(
          "the nodes in progress will finish; "
            + "run `afloat rolling --cancel` again to kill their commands and leave them drained\n")
      }
      var watch = RollingWatch(connection: connection, id: run.id, cursor: resume || cancel ? run.cursor : 0)
      run = try watch.untilItsEnd()
      run.warnings += warnings.filter { !run.warnings.contains($0) }
    }
    Terminal.write(connection.json ? try JSONLine.text(run) : connection.views.rolling(run, listsAll: check || status))
    switch run.state {
    case .stopped: throw ExitCode(4)
    case .cancelled where !cancel: throw ExitCode(6)
    case .finished where run.skipped > 0: throw ExitCode(7)
    default: break
    }
  }

  private func ask() throws -> APIRolling {
    let client = connection.client(timeout: .seconds(30))
    do {
      if starts { return try client.ask(Endpoints.startRolling, request()).value() }
      guard resume || cancel else { return try client.get(Endpoints.rolling) }
      let order = APIRollingOrder(skip: skip, by: Operator.name)
      return try client.ask(resume ? Endpoints.resumeRolling : Endpoints.cancelRolling, order).value()
    } catch ClientFault.refused(let status, let error) {
      if connection.json { error.show() }
      let words =
        status == 413 ? "the command and its environment are too long: \(error.error) (try env -i)" : error.error
      throw CommandFailure(words, exitStatus: status >= 500 ? 5 : [403, 409].contains(status) ? 3 : 2)
    }
  }

  private func request() throws -> APIRollingRequest {
    var request = APIRollingRequest()
    request.label = label
    request.nodes = node
    request.parallel = parallel
    request.timeoutMilliseconds = timeout.flatMap { Quantities.duration($0) }?.milliseconds
    (request.deadlineMilliseconds, request.onDeadline) = (try deadline.milliseconds(), try deadline.action())
    request.reboot = reboot
    request.check = check
    request.by = Operator.name
    if !reboot {
      request.command = command
      request.folder = FileManager.default.currentDirectoryPath
      request.environment = ProcessInfo.processInfo.environment
    }
    return request
  }
}
