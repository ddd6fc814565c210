// `afloat init` – the first member of a new cluster: its file, its keys, a check of the host, and the start of its agent.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Doctor
internal import Kernel
internal import Neighbours
internal import Primitives
internal import Settings

struct InitCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "init", abstract: "Make this machine the first member of a new cluster.",
    discussion: """
      Finds the interface whose network contains the VIP, writes /etc/afloat/afloat.yaml and the keys, checks the host, and starts \
      the agent. It never overwrites a file, and running it again is safe. To add more members, run `afloat invite --member`.
      \(ChangeStatus.help)
      With --vip alone, your own programs serve the address. With --app, Afloat balances the clients.
      Example: afloat init --vip 192.0.2.100 --follow-unit dnsmasq
      Example: afloat init --vip 192.0.2.100 --app 8080
      """)

  private static let holderTime = TimeSpan.seconds(15)

  /// The parser would keep only the last of several values.
  @Option(
    name: .customLong("vip"),
    help: ArgumentHelp(
      "The virtual IP that clients connect to: an unused address on this machine's network.", valueName: "address"))
  var vips: [String]

  @OptionGroup var job: FirstJob
  @OptionGroup var route: FirstReach

  @Option(help: ArgumentHelp("The cluster's name (default: derived from the VIP).", valueName: "name"))
  var name: String?

  @Option(
    help: ArgumentHelp("The network interface (default: the one whose network contains the VIP).", valueName: "name"))
  var interface: String?

  @Option(
    help: ArgumentHelp(
      "The configuration file to write. With a non-default path, you must start the agent yourself.", valueName: "file")
  )
  var config: String = LocalNode.usualConfiguration

  @OptionGroup var connection: ConnectionOptions

  private struct Report: Encodable {
    var cluster: String
    var node: String
    var file: String
    var changed: Bool
    var started = false
  }

  func validate() throws {
    guard vips.count == 1 else {
      throw ValidationError("init takes one --vip (add further VIPs to the file, and run afloat apply)")
    }
    if let name, !NodeName.isValid(name) { throw ValidationError("--name takes 1 to 63 letters, digits and - _ .") }
  }

  func run() throws {
    let (file, local) = (try FirstFile(self), try LocalNode(connection.client(), stateDirectory: nil))
    var report = Report(cluster: file.name, node: file.node.text, file: config, changed: try write(file, local))
    say(
      "\(config) \(report.changed ? "created" : "exists"): member \(file.node) has \(file.address) on \(file.interface), and the VIP is \(file.vip)"
    )
    if report.changed, let (name, effect) = file.profile {
      say("this is a virtual machine, so the configuration uses `profile: \(name)` (\(effect))")
    }
    if report.changed, case .postgresql(_, _, let rules) = file.purpose { explain(rules) }
    if local.agent == nil { try examine() }
    report.started = try local.agent != nil || config == LocalNode.usualConfiguration && local.controlUnit("start")
    if config == LocalNode.usualConfiguration { local.enableUnit(connection) }
    let conditions: [Condition] = report.started ? try awaitHolder(file) : []
    if !report.started { say("start the agent with: afloat agent --config \(config)") }
    if file.announcement == .cloud {
      say("`afloat cloud setup` prints the permissions and the other steps at the provider")
    }
    if conditions.contains(where: { $0.code == .cloudFailing }) {
      throw ChangeStatus.unfinished.failure(
        "the VIP does not work in the cloud yet (fix the cause above, and run init again)")
    }
    say(
      "next, add \(job.postgresql ? "two more members to start the database" : "members"): "
        + "run `afloat invite --member` here, then run the printed command on the new machine"
    )
    if connection.json { Terminal.write(try JSONLine.text(report)) }
  }

  private func say(_ line: String) { if !connection.json { Terminal.write(Words.printable(line) + "\n") } }

  private func explain(_ rules: FirstAccessRules) {
    if rules.opensNetwork {
      say(
        route.yaml == nil
          ? "`postgresql.hba_last` lets clients in the VIP's network log in with a password"
          : "`postgresql.hba_last` admits only this machine's network, which may be a single address (add your clients there)"
      )
    }
    if let rule = rules.wideRules.first {
      say(
        "Afloat sets listen_addresses to * when the third member joins, so '\(rule)' in pg_hba.conf "
          + "will admit clients on all interfaces")
    }
    if rules.isIncomplete {
      connection.warn([
        "the configuration cannot repeat the rules of pg_hba.conf (copy that file to each member yourself)"
      ])
    } else if rules.lines.count > (rules.opensNetwork ? 1 : 0) {
      say(
        "`postgresql.hba_last` repeats the remote rules of pg_hba.conf for all members: to delete a rule, delete it in both"
      )
    }
  }

  /// False if an earlier `init` has written the file. It may have got further members since.
  private func write(_ file: FirstFile, _ local: LocalNode) throws -> Bool {
    let parsed: Configuration
    do throws(SettingsError) { parsed = try Configuration.parse(Array(file.text.utf8), file: config) } catch {
      throw ChangeStatus.invalid.failure(error.problems.map(\.message).joined(separator: "; "))
    }
    guard !Files.exists(local.keyPath) else {
      throw ChangeStatus.refused.failure(
        "this machine has already joined a cluster as a server (run afloat leave first)")
    }
    if let secret: String = parsed.cloud?.token ?? parsed.cloud?.credentials, !Files.exists(secret) {
      throw ChangeStatus.refused.failure(
        "\(secret) is missing (save the credentials for the cloud's API there, with mode 600)")
    }
    if !Files.exists(config) {
      let isTranslated: Bool = parsed.vips.first?.isTranslated(by: parsed.cloud) == true
      connection.warn(route.warnings(on: file.interface))
      connection.warn(try job.probe(own: file.address, vip: isTranslated ? file.address : file.vip.address))
    }
    if !Files.exists(config), file.announcement == .arp,
      let owner = AddressProbe.owner(of: file.vip.address, on: file.interface)
    {
      try FirstFile.refuseBesideKeepalived(file.vip.address)
      throw ChangeStatus.refused.failure(
        "\(file.vip.address) is already in use by \(owner) (choose a free address; "
          + "or, if that machine runs Afloat, run `afloat invite --member` on it to join its cluster)"
      )
    }
    if !Files.exists(config), local.agent != nil {
      throw ChangeStatus.refused.failure(
        "an agent is running with an earlier configuration (stop it with systemctl stop afloat, and run init again)")
    }
    do throws(SystemError) {
      guard let present = try Files.readIfThere(config, limit: Configuration.maximumByteCount) else {
        try Files.makeDirectories(LoadedConfiguration.resolve(".", besides: config), mode: 0o755)
        try markFormerState(local)
        for key in ["cluster.key", "apply.key"].map({ LoadedConfiguration.resolve($0, besides: config) })
        where !Files.exists(key) {
          try Files.replaceKeepingOwner(key, with: Array(KeygenCommand.newKey().utf8), mode: 0o600)
        }
        try Files.replaceKeepingOwner(config, with: Array(file.text.utf8), mode: 0o600)
        return true
      }
      var editor = ConfigurationEditor(present)
      editor.replace(
        "members", in: ["cluster"],
        by: ConfigurationEditor(Array(file.text.utf8)).value(of: "members", in: ["cluster"]) ?? "")
      var active = ConfigurationEditor(Array(file.text.utf8))
      active.activateWaitingLines()
      let expected: [[[UInt8]]] = [Array(file.text.utf8), active.bytes].map(Self.linesFromOptions)
      if expected.contains(Self.linesFromOptions(editor.bytes)) { return false }
    } catch {
      throw ChangeStatus.failed.failure("\(error)\(error.code == SystemError.accessDenied ? " (run as root)" : "")")
    }
    throw ChangeStatus.refused.failure(
      "\(config) already exists with different settings, and init never overwrites it "
        + "(edit it and run afloat apply; or, to start over, stop the agent and move the file away)")
  }

  /// The profile depends on the release and on the host's state, so a repeated `init` may choose another one.
  private static func linesFromOptions(_ text: [UInt8]) -> [[UInt8]] {
    FirstAccessRules.removing(from: text).filter { !$0.starts(with: "  profile:".utf8) }
  }

  /// A new key makes a new cluster. The mark has the starting agent set the state of a former one aside.
  private func markFormerState(_ local: LocalNode) throws(SystemError) {
    guard config == LocalNode.usualConfiguration, local.agent == nil, Files.exists(local.stateDirectory),
      !Files.exists(LoadedConfiguration.resolve("cluster.key", besides: config))
    else { return }
    try Files.replace(local.stateDirectory + "/left-cluster", with: Array("init\n".utf8))
  }

  private func examine() throws {
    let doctor = Doctor(
      configurationFile: config, node: nil, duration: Doctor.shortest, stateDirectory: nil, agent: nil, agentFault: nil)
    let findings = doctor.examine().findings.filter { $0.level >= .warning }
    for finding in findings {
      let line =
        "\(finding.level == .failure ? "error" : "warning"): \(finding.message)\(finding.remedy.map { " (\($0))" } ?? "")"
      Terminal.write(Words.printable(line) + "\n", toError: true)
    }
    guard findings.contains(where: { $0.level == .failure }) else { return }
    throw ChangeStatus.unfinished.failure(
      "the agent was not started (fix the errors above and run init again, or delete \(config) to start over)")
  }

  private func awaitHolder(_ file: FirstFile) throws -> [Condition] {
    let deadline = Clock.monotonic + Self.holderTime
    var status = try connection.client().statusOfStartedAgent()
    while status.vips.contains(where: { $0.holder == nil || $0.reach?.confirmed == false })
      || status.conditions.contains(where: { [.poolStarting, .processStarting].contains($0.code) }),
      Clock.monotonic < deadline
    {
      Terminal.pause(.milliseconds(100))
      status = try connection.client().get(Endpoints.status)
    }
    say("the agent is running" + (status.vips.first?.holder.map { ", and \($0) holds \(file.vip.address)" } ?? ""))
    connection.warn(status.reasons)
    return status.conditions
  }
}
