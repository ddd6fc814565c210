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
    discussion: """
      Inspect:
        afloat status                 overall health, and the holder of each VIP
        afloat explain vip web        why a VIP is on its node, and what moves it
        afloat alerts                 receivers of alerts, and open problems
        afloat services               the leader of each service, and why
        afloat certificates           names, issuers and expiry dates
        afloat dns                    which site each DNS name points to, and why
        afloat cache URL              whether a page is kept for outages, or why not
        afloat top                    rates and latencies, live
        afloat events -f              follow the event log
      Maintain:
        afloat drain n1               move all work off n1, and wait until it is empty
        afloat undrain n1             put it back into service
        afloat rolling --label app …  restart or reboot one server after another
        afloat move web n2            hand the virtual IP or service web to n2
        afloat drill                  prove that every standby can serve
        afloat pause db               pause failover while you work on a service
        afloat resume db              resume its failover
        afloat service db restart     restart the replicas and leader in safe order
        afloat server app/s1 drain    no new clients for a server
        afloat apply                  send the edited configuration to all members
        afloat config rollback --all  roll back the configuration on all members
        afloat reload                 reload the configuration on this node only
        afloat members remove n3      take a member out of the cluster
        afloat key rotate             give the cluster a new key
      Servers of a zone:
        afloat invite --label app     print the join command for new servers
        afloat members --all          list the members and the joined servers
        afloat leave                  drain this server and remove it from the zone
      Set up:
        afloat init --vip 192.0.2.100 --app 8080
        afloat invite --member        print the join command for a new member
        afloat import haproxy.cfg keepalived.conf
        afloat check afloat.yaml
        afloat doctor                 check this host and its network for problems
        afloat dns setup              print and check the records for your DNS host
        afloat agent --config afloat.yaml
        afloat adopt keepalived       take the virtual IPs over from keepalived

      Inspection and maintenance commands ask the local agent over its
      socket: --socket, AFLOAT_SOCKET, or \(AgentClient.defaultSocket).
      """,
    version: "afloat \(Software.version)",
    subcommands: [
      StatusCommand.self, MembersCommand.self, VIPsCommand.self, ServicesCommand.self, PoolsCommand.self,
      ListenersCommand.self, CertificatesCommand.self, ExplainCommand.self, AlertsCommand.self, DNSCommand.self,
      CacheCommand.self, CloudCommand.self,
      BGPCommand.self, DirectCommand.self,
      TopCommand.self, EventsCommand.self, DrainCommand.self, UndrainCommand.self, MoveCommand.self, DrillCommand.self,
      RiskTableCommand.self,
      PauseCommand.self, ResumeCommand.self, ServiceCommand.self, ServerCommand.self, SwitchCommand.self,
      InitCommand.self, ApplyCommand.self, ReloadCommand.self, AdoptCommand.self, RollingCommand.self,
      ConfigCommand.self,
      InviteCommand.self, JoinCommand.self, LeaveCommand.self, ForgetCommand.self, LabelCommand.self,
      ImportCommand.self, CheckCommand.self, DoctorCommand.self, RecoverCommand.self,
      KeyCommand.self, KeygenCommand.self, AgentCommand.self, VersionCommand.self,
    ])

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
    do {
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
      Terminal.write(fullMessage(for: error) + "\n", toError: !isFine)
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

  func client(timeout: TimeSpan = .seconds(10)) -> AgentClient {
    AgentClient(socket: socket ?? Terminal.environment("AFLOAT_SOCKET") ?? AgentClient.defaultSocket, timeout: timeout)
  }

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
