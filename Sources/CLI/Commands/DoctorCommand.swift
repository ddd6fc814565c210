// `afloat doctor` – what on this host and network keeps Afloat from working, in words, with what to do.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Doctor
internal import Kernel
internal import Primitives
internal import Settings

struct DoctorCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "doctor", abstract: "Check this host and its network for problems.",
    discussion: """
      Checks the configuration and its key, privileges, the state directory, real-time scheduling, scheduling latency, the
      kernel gate, clocks, ports, interfaces and the firewall's rules. It also checks that heartbeats pass to and from
      each member.
      It changes nothing. Run it as root, with or without a running agent.

      Without a running agent, it can check only incoming heartbeats. Run it on two nodes at the same time to test the
      path between them in both directions, by multicast and unicast.

      Exit status: 0 all is well, 1 warnings, 2 something would not work (or wrong usage).
      """)

  @Option(name: .customLong("config"), help: ArgumentHelp("The configuration file.", valueName: "file"))
  var config: String = "/etc/afloat/afloat.yaml"

  @Option(
    help: ArgumentHelp(
      "This node's name among the members (default: the running agent's, else `node:` in the file, else the host name).",
      valueName: "name"))
  var node: String?

  @Option(
    name: .customLong("for"),
    help: ArgumentHelp(
      "How long to measure scheduling latency and listen for heartbeats, from 1s to 10m.", valueName: "duration"))
  var duration: String = "3s"

  @Option(
    help: ArgumentHelp(
      "The agent's state directory (default: the running agent's, else /var/lib/afloat).",
      valueName: "directory"))
  var stateDir: String?

  @OptionGroup var connection: ConnectionOptions

  private func span() throws -> TimeSpan {
    guard let span = Quantities.duration(duration), (Doctor.shortest...Doctor.longest).contains(span) else {
      throw ValidationError("--for \(duration) is invalid: use a duration from 1s to 10m, such as 5s")
    }
    return span
  }

  func validate() throws { _ = try span() }

  func run() throws {
    let client = connection.client()
    var agent: APIStatus?
    var fault: String?
    do {
      agent = try client.get(Endpoints.status)
    } catch { fault = "\(error)" }
    let doctor = Doctor(
      configurationFile: config, node: node, duration: try span(), stateDirectory: stateDir, agent: agent,
      agentFault: fault)
    let diagnosis = doctor.examine()
    if connection.json {
      Terminal.write(try JSONLine.text(diagnosis))
    } else {
      Terminal.write(connection.views.diagnosis(diagnosis))
    }
    throw ExitCode(diagnosis.exitStatus)
  }
}
