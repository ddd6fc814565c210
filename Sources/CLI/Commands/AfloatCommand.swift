// `afloat`: the list of commands, and the way in for `main`.

package import APIModel
package import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

package struct AfloatCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "afloat",
    abstract: "Keeps services afloat: virtual IPs, load balancing and maintenance of a cluster, in one program.",
    discussion: CommandList.footer, version: "afloat \(Software.version)",
    subcommands: CommandList.commands + [RiskTableCommand.self])

  package init() {}

  /// Parses and runs. Returns the exit status. `runAgent` is what `afloat agent` does, `openVoters` opens a state folder for
  /// `afloat recover`, and `join` gets a server's key; they come in from outside, since this room does not know the agent.
  package static func run(
    arguments: [String], openVoters: @Sendable (String) throws -> OfflineVoters,
    join: @Sendable (JoinOrder) throws -> String, stored: any StoredConfigurations.Type,
    runAgent: @Sendable (AgentCommand) async -> Int32
  ) async -> Int32 {
    let status = await attempt(arguments, openVoters, join, stored, runAgent)
    guard status == 0, let fault = Terminal.fault else { return status }
    Terminal.write("afloat: \(fault)\n", toError: true)
    return 1
  }

  private static func attempt(
    _ arguments: [String], _ openVoters: @Sendable (String) throws -> OfflineVoters,
    _ join: @Sendable (JoinOrder) throws -> String, _ stored: any StoredConfigurations.Type,
    _ runAgent: @Sendable (AgentCommand) async -> Int32
  ) async -> Int32 {
    /// A script that asks for JSON gets some, whatever has failed.
    func show(_ error: APIError) {
      if arguments.prefix(while: { $0 != "--" }).contains("--json"), !Terminal.hasWritten { error.show() }
    }
    if CommandList.isAskedFor(by: arguments) {
      Terminal.write(CommandList.help)
      return 0
    }
    do {
      if let error: String = CommandSpelling.error(in: arguments) { throw CommandFailure(error, exitStatus: 2) }
      var command = try parseAsRoot(arguments)
      if let agent = command as? AgentCommand { return await runAgent(agent) }
      if let recover = command as? RecoverCommand {
        try recover.run(openVoters)
        return 0
      }
      if let removal = command as? RemoveMemberCommand {
        try removal.run(openVoters)
        return 0
      }
      if let joining = command as? JoinCommand {
        try joining.run(join)
        return 0
      }
      if let config = command as? any ConfigSubcommand {
        try config.run(ConfigSource(config.options, stored))
        return 0
      }
      try command.run()
      return 0
    } catch let failure as CommandFailure {
      show(APIError(error: failure.description))
      Terminal.write("afloat: \(failure)\n", toError: true)
      return failure.exitStatus
    } catch let fault as ClientFault {
      if case .refused(_, let error) = fault { show(error) } else { show(APIError(error: fault.description)) }
      Terminal.write("afloat: \(fault)\n", toError: true)
      return 1
    } catch let status as ExitCode {
      return status.rawValue
    } catch {
      // Help and versions are "errors" of the parser as well; real ones are the caller's (2), not sysexits' 64.
      let isFine = exitCode(for: error).isSuccess
      if !isFine { show(APIError(error: message(for: error))) }
      // A completion without names is empty.
      if case let text = fullMessage(for: error), !text.isEmpty { Terminal.write(text + "\n", toError: !isFine) }
      return isFine ? 0 : 2
    }
  }
}

/// Options of every command that asks the agent.
struct ConnectionOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Path of the agent's socket (default: AFLOAT_SOCKET, else \(AgentClient.defaultSocket)).", valueName: "path"))
  var socket: String?

  @Flag(help: "Print the response as JSON.")
  var json = false

  func client(timeout: TimeSpan = .seconds(10)) -> AgentClient { AgentClient(option: socket, timeout: timeout) }

  /// For what is printed on standard output.
  var views: Views { Views(style: .ofOutput, now: .now) }

  /// Prints an endpoint's answer: as it came with --json, else as `render` words it.
  func show<Value>(_ endpoint: APIEndpoint<NoBody, Value>, _ render: (Views, Value) -> String) throws {
    let answer = try client().ask(endpoint)
    Terminal.write(json ? line(answer.bytes) : render(views, try answer.value()))
  }

  /// JSON with exactly one end of line.
  func line(_ bytes: [UInt8]) -> String {
    let text = String(decoding: bytes, as: UTF8.self)
    return text.hasSuffix("\n") ? text : text + "\n"
  }
}

extension AgentClient {
  /// `option` is the value of `--socket`.
  init(option: String?, timeout: TimeSpan) {
    self.init(socket: option ?? Terminal.environment("AFLOAT_SOCKET") ?? Self.defaultSocket, timeout: timeout)
  }
}

extension Style {
  /// Colour on a terminal, unless NO_COLOR is set (no-color.org).
  static var ofOutput: Style {
    Style(
      isColoured: Terminal.outputIsTerminal && Terminal.environment("NO_COLOR") == nil
        && Terminal.environment("TERM") != "dumb", width: Terminal.width)
  }
}

extension APITime {
  static var now: APITime { APITime(unixNanoseconds: Clock.unixNanoseconds) }
}

/// The user at the terminal, for the record: the one behind sudo, else the user. Nil: the agent knows the connection's user anyway.
enum Operator {
  static var name: String? {
    ["SUDO_USER", "USER", "LOGNAME"].lazy.compactMap { Terminal.environment($0) }.first
  }
}
