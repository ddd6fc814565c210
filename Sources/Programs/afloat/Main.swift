// `afloat`: the agent, and the commands that talk to it. Under another name or a hidden command it is a child of the agent.

internal import Agent
internal import AgentKit
internal import Commands
internal import Glibc

extension ConfigurationHistory: StoredConfigurations {}

@main struct Afloat {
  static func main() async {
    LoginProgram.runIfChild(CommandLine.arguments)
    for feature in features { feature.runIfChild(CommandLine.arguments) }
    let status = await AfloatCommand.run(
      arguments: Array(CommandLine.arguments.dropFirst()), openVoters: { try VotersRecovery.open(stateDirectory: $0) },
      join: { order in
        for case let feature as any JoiningFeature.Type in features {
          if let cluster = try feature.join(order) { return cluster }
        }
        throw StartFailure("this program is built without the feature for this invitation")
      }, stored: ConfigurationHistory.self
    ) { agent in
      await AgentProgram.run(
        AgentOptions(
          configurationFile: agent.config, node: agent.node, stateDirectory: agent.stateDir,
          runDirectory: agent.runDir, checkOnly: agent.check, removeLeftovers: agent.removeLeftovers,
          fallsBack: agent.fallBack), features: features)
    }
    exit(status)
  }
}
