// `afloat`: the agent, and the commands that talk to it. Under the name `afloat-postgresql`, by which the agent runs it, it is the hooks
// of `kind: postgresql`. Under hidden commands it is the agent's ACME client, or sends an alert or a DNS update.

internal import ACMEClient
internal import Agent
internal import AlertDelivery
internal import Commands
internal import DNSClient
internal import Glibc
internal import PostgreSQL

extension ConfigurationHistory: StoredConfigurations {}

@main struct Afloat {
  static func main() async {
    if CommandLine.arguments.first?.hasSuffix("/\(PostgreSQLHooks.programName)") ?? false {
      // The exit handlers of OpenSSL would free memory that a probe's thread still uses.
      _exit(PostgreSQLHooks.run(Array(CommandLine.arguments.dropFirst()), environment: hookEnvironment))
    }
    if CommandLine.arguments.count == 3, CommandLine.arguments[1] == ACMEProgram.command {
      exit(ACMEProgram.run(user: CommandLine.arguments[2]))
    }
    if CommandLine.arguments.count == 3, CommandLine.arguments[1] == TransferProgram.command {
      exit(TransferProgram.run(user: CommandLine.arguments[2]))
    }
    if CommandLine.arguments.count == 3, CommandLine.arguments[1] == UpdateProgram.command {
      exit(UpdateProgram.run(user: CommandLine.arguments[2]))
    }
    let status = await AfloatCommand.run(
      arguments: Array(CommandLine.arguments.dropFirst()),
      openVoters: { try VotersRecovery.open(stateDirectory: $0) }, join: { try ZoneJoin.join($0) },
      stored: ConfigurationHistory.self
    ) { agent in
      await AgentProgram.run(
        AgentOptions(
          configurationFile: agent.config, node: agent.node, stateDirectory: agent.stateDir,
          runDirectory: agent.runDir, checkOnly: agent.check, removeLeftovers: agent.removeLeftovers,
          fallsBack: agent.fallBack))
    }
    exit(status)
  }

  private static var hookEnvironment: [String: String] {
    var environment: [String: String] = [:]
    for name in PostgreSQLHooks.variables { if let value = getenv(name) { environment[name] = String(cString: value) } }
    return environment
  }
}
