// `afloat cloud setup` – prints the permissions and the steps at the provider. It reads the file, and calls nothing.

internal import ArgumentParser
internal import Control
internal import Kernel
internal import Settings

struct CloudCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cloud", abstract: "Set up VIPs in a cloud.", subcommands: [CloudSetupCommand.self])
}

struct CloudSetupCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "setup", abstract: "Print the permissions and the steps that your VIPs need at the cloud provider.",
    discussion: """
      Reads only the configuration file. The command calls no API, changes nothing, and needs no running agent.

      Exit status: 0 printed, 2 invalid configuration or usage.
      """)

  @Option(help: ArgumentHelp("The configuration file.", valueName: "file"))
  var config: String = LocalNode.usualConfiguration

  @Flag(help: "Print only the IAM policy for AWS, as JSON.")
  var policy = false

  func run() throws {
    let input = SetupInput(path: config)
    let file = try input.load()
    guard file.vips.contains(where: { $0.announcement == .cloud }) else {
      throw input.refusal("has no VIP in a cloud (add `reach:` to a VIP; see docs/guides/cloud.md)")
    }
    let setup = CloudSetup(file: file)
    guard let text = policy ? setup.policy : setup.text else {
      throw input.refusal("has no VIP that AWS's API moves (leave out --policy)")
    }
    Terminal.write(text + "\n")
  }
}
