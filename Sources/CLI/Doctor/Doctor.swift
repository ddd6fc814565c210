// The doctor: looks at a node and its network for what would keep Afloat from working, before the agent is started or beside
// one that runs, and changes nothing. Each look gathers facts and then judges them; judging is pure.

package import APIModel
internal import Control
internal import Kernel
package import Primitives
internal import Settings

package struct Doctor: Sendable {
  /// How long to measure and listen.
  package static let shortest = TimeSpan.seconds(1)
  package static let longest = TimeSpan.seconds(600)
  /// Errors of a configuration that become findings; `afloat check` shows all.
  private static let errorLimit = 10

  package var configurationFile: String
  /// --node.
  package var node: String?
  package var duration: TimeSpan
  /// --state-dir.
  package var stateDirectory: String?
  /// What the agent of this machine answered; nil if none did.
  package var agent: APIStatus?
  /// Why not, in words.
  package var agentFault: String?

  package init(
    configurationFile: String, node: String?, duration: TimeSpan, stateDirectory: String?, agent: APIStatus?,
    agentFault: String?
  ) {
    precondition((Self.shortest...Self.longest).contains(duration), "the command checks its option")
    self.configurationFile = configurationFile
    self.node = node
    self.duration = duration
    self.stateDirectory = stateDirectory
    self.agent = agent
    self.agentFault = agentFault
  }

  /// Takes `duration` and a second or two.
  package func examine() -> Diagnosis {
    var findings: [Finding] = []
    let folder = stateDirectory ?? agent?.stateDirectory ?? FirstSteps.usualStateDirectory
    if !Files.exists(configurationFile), agent?.membership != nil || Files.exists("\(folder)/\(ZoneTerms.keyFile)") {
      return examineBareServer(folder)
    }
    if let diagnosis = examineDirectServer() { return diagnosis }
    let firstSteps: String? =
      agent == nil && configurationFile == FirstSteps.usualConfiguration
      ? FirstSteps.advice(stateDirectory: folder) : nil
    if let firstSteps {
      findings.append(
        Finding(
          .configuration, .failure, "this machine is not set up yet: \(configurationFile) does not exist",
          "\(firstSteps); or pass another file's path with --config"))
    }
    var loaded: LoadedConfiguration? = firstSteps == nil ? load(&findings) : nil
    let name = loaded.flatMap { self.name($0.configuration, &findings) }
    if let name { loaded?.configuration.localize(for: name) }
    let silence: TimeSpan = Bond.longestSilence(of: loaded?.configuration.cluster?.interfaces ?? [])
    loaded?.configuration.bondSilence = silence
    let cluster = loaded.flatMap { loaded in
      name.flatMap { loaded.configuration.elector(node: $0, keys: loaded.keys) }
    }
    if firstSteps == nil { findings += judgeAgent(loaded) }
    let powers = PowerFacts.look()
    findings += PowersLook.judge(powers, loaded?.configuration)
    findings += StateFolderLook.look(folder)
    findings += PowersLook.judgeRealTime(
      PowersLook.tryRealTime(), powers, share: SystemFile.number("/proc/sys/kernel/sched_rt_runtime_us"))
    findings += KernelLook.version(SystemFile.text("/proc/sys/kernel/osrelease"))
    findings += KernelLook.judge(ClockFacts.look())
    findings += KernelLook.judge(clocksAhead: agent?.members ?? [])
    if loaded == nil || cluster != nil { findings += judgeGate() + KernelLook.findXDPPrograms() }
    if let configuration = loaded?.configuration, agent == nil { findings += judgeListeners(configuration) }
    guard let cluster else {
      if let file: Configuration = loaded?.configuration, file.cluster == nil, let network = try? NetworkFacts.look() {
        findings += FirewallLook.look(standalone: file, network)
      }
      let stalls = (try? Stalls.begin(duration))?.wait() ?? []
      findings.append(Stalls.judge(stalls, nil))
      return Diagnosis(node: name?.text ?? agent?.node, findings: findings, stalls: stalls, members: [])
    }
    findings += BGPLook.look(loaded?.configuration.bgp, cluster, agent: agent)
    if cluster.isVoter { findings += PostgreSQLLook.look(loaded?.configuration.services ?? []) }
    let hasServers = agent?.zone != nil || loaded?.configuration.expectsServers == true
    let zonePort = hasServers ? loaded?.configuration.cluster?.zonePort : nil
    let (stalls, members) = examine(
      cluster, loaded?.configuration, zonePort: zonePort, &findings)
    let worst = TimeSpan.microseconds(Int64((stalls.map(\.worstMilliseconds).max() ?? 0) * 1_000))
    if let words = loaded.flatMap({ LeaseAdvice.condition($0.configuration, stall: worst)?.message }) {
      findings.append(Finding(.scheduling, .warning, words))
    }
    return Diagnosis(node: cluster.node.text, findings: findings, stalls: stalls, members: members)
  }

  /// A server without a file has neither elector nor balancer, so powers, the gate and stalls do not matter to it.
  private func examineBareServer(_ folder: String) -> Diagnosis {
    var findings = [
      Finding(
        .configuration, .ok,
        "\(configurationFile) does not exist; a server that has joined a zone needs no configuration file")
    ]
    findings += judgeAgent(nil) + StateFolderLook.look(folder)
    if let network = try? NetworkFacts.look() {
      findings += DirectLook.judge(network, vips: nil, hostScoped: DirectLook.hostScoped())
    }
    if agent == nil {
      findings.append(
        Finding(
          .members, .warning, "the core members cannot reach this server until its agent runs",
          "systemctl start afloat"))
    }
    return Diagnosis(node: agent?.node, findings: findings, stalls: [], members: [])
  }

  /// Nil unless the file makes this host a server of a direct listener, and no member. Such a host lacks the file's keys.
  private func examineDirectServer() -> Diagnosis? {
    guard let bytes = try? Files.readIfThere(configurationFile, limit: Configuration.maximumByteCount),
      let file = try? Configuration.parse(bytes, file: configurationFile), !file.directListeners.isEmpty,
      let network = try? NetworkFacts.look(),
      file.cluster?.members.flatMap(\.addresses).contains(where: network.addresses.contains) == false
    else { return nil }
    var served = DirectLook.listeners(of: file, servedAt: network.addresses, labels: agent?.membership?.labels ?? [])
    let isCertain = !served.isEmpty
    if !isCertain, (try? file.nodeName(option: node ?? agent?.node, hostname: Host.name)) == nil {
      let open = file.pools.filter {
        $0.discovery != nil || $0.servers.contains { $0.hostName != nil }
          || $0.labelled != nil && agent?.membership == nil
      }.map(\.name)
      served = file.directListeners(using: open)
    }
    if served.isEmpty { return nil }
    let role = "a server of direct listener \(Spoken.list(served.map(\.name)))"
    var findings = [
      isCertain
        ? Finding(.configuration, .ok, "this host is \(role)")
        : Finding(.configuration, .note, "this host is not a member, so it is checked as \(role)")
    ]
    if agent != nil { findings += judgeAgent(nil) }
    findings += DirectLook.look(network, served)
    return Diagnosis(node: agent?.node, findings: findings, stalls: [], members: [])
  }

  // MARK: Configuration

  private func load(_ findings: inout [Finding]) -> LoadedConfiguration? {
    do throws(SettingsError) {
      let loaded = try LoadedConfiguration.load(
        path: configurationFile, read: Self.read, networks: NetlinkConnection.ownNetworks
      ) {
        let name = try? $0.nodeName(option: node ?? agent?.node, hostname: Host.name)
        $0.omitAbsentSecrets(ifWitness: name, file: configurationFile, isPresent: Files.hasContent)
      }
      let warnings =
        loaded.configuration.warnings
        + loaded.configuration.machineWarnings(
          program: Files.faultOfProgram, folder: Files.faultOfServedFolder, group: Files.faultOfGroup,
          exists: Files.exists)
        + loaded.configuration.bindWarnings(NetlinkConnection.ownAddresses())
        + loaded.configuration.networkWarnings(NetlinkConnection.ownNetworks())
      findings += warnings.map {
        loaded.configuration.voidAccessRules[$0] != nil
          ? Finding(.configuration, .failure, $0)
          : Finding(.configuration, loaded.configuration.advice.contains($0) ? .note : .warning, $0)
      }
      findings += ProgramLook.findings(for: loaded.configuration)
      findings += SenderLook.warnings(for: loaded.configuration).map { Finding(.listeners, .warning, $0) }
      findings += FenceLook.warnings(for: loaded.configuration).map { Finding(.firewall, .warning, $0) }
      return loaded
    } catch {
      findings += error.problems.prefix(Self.errorLimit).map { problem in
        Finding(
          .configuration, .failure,
          "\(error.file):\(problem.position.line):\(problem.position.column): \(problem.message)",
          problem.remedy ?? (error.problems.count == 1 ? "pass the file's path with --config" : nil))
      }
      let more = error.problems.count + error.omitted - Self.errorLimit
      if more > 0 {
        findings.append(
          Finding(.configuration, .failure, "and \(more) more errors", "afloat check \(configurationFile)"))
      }
      return nil
    }
  }

  static func read(_ path: String, _ limit: Int) throws(FileFault) -> FileContents {
    do throws(SystemError) {
      let file = try Files.readWithMode(path, limit: limit)
      return FileContents(bytes: file.bytes, mode: file.mode)
    } catch {
      throw FileFault(cause: error.cause, isAbsent: error.isNoSuchFile)
    }
  }

  private func name(_ configuration: Configuration, _ findings: inout [Finding]) -> NodeName? {
    do {
      let name = try configuration.nodeName(option: node ?? agent?.node, hostname: Host.name)
      findings.append(Finding(.configuration, .ok, "\(configurationFile) is valid for node \(name)"))
      return name
    } catch {
      findings.append(Finding(.configuration, .failure, "\(configurationFile): \(error)"))
      return nil
    }
  }

  // MARK: The agent

  private func judgeAgent(_ loaded: LoadedConfiguration?) -> [Finding] {
    guard let agent else {
      return [Finding(.agent, .note, "no agent runs here" + (agentFault.map { ": \($0)" } ?? ""))]
    }
    var findings: [Finding] = []
    let verdict = agent.verdict.rawValue + (agent.reasons.isEmpty ? "" : ": " + agent.reasons.joined(separator: "; "))
    switch agent.verdict {
    case .ok: findings.append(Finding(.agent, .ok, "the agent of \(agent.node) says OK"))
    case .degraded: findings.append(Finding(.agent, .warning, "the agent of \(agent.node) says \(verdict)"))
    case .noQuorum, .critical: findings.append(Finding(.agent, .failure, "the agent of \(agent.node) says \(verdict)"))
    }
    findings += agent.warnings.map { Finding(.agent, .note, "the agent warns: \($0)") }
    findings += agent.vips.compactMap(\.reach).filter(\.confirmed).map { Finding(.agent, .ok, $0.summary) }
    if let membership = agent.membership { findings += ZoneLook.judge(membership) }
    if let loaded, let running = agent.members.first(where: \.isSelf)?.configuration {
      if Hexadecimal.text(loaded.configuration.digest, digits: 16) != running {
        findings.append(
          Finding(
            .agent, .warning, "the agent runs a configuration that differs from \(configurationFile)",
            "run `afloat reload`; or, if the agent uses another file, pass that file with --config"))
      }
      let others = agent.members.filter { !$0.isSelf && $0.configuration != nil && $0.configuration != running }
      if !others.isEmpty {
        findings.append(
          Finding(
            .agent, .warning, "this node's configuration differs from that of \(Spoken.list(others.map(\.name)))",
            "use the same file on every node"))
      }
    }
    return findings
  }

  private func judgeGate() -> [Finding] {
    // An agent that only watches keepalived fences nothing.
    if let agent, !agent.vips.contains(where: { $0.fence == "none" }) {
      return [KernelLook.judge(fences: agent.vips.map { ($0.name, $0.fence) })].compactMap { $0 }
    }
    return [KernelLook.judge(KernelLook.tryGate())]
  }

  private func judgeListeners(_ configuration: Configuration) -> [Finding] {
    var findings: [Finding] = []
    var good: [String] = []
    for listener in configuration.listeners {
      for endpoint in listener.bind {
        do throws(SystemError) {
          try ListeningSocket.checkIsFree(endpoint)
          good.append(endpoint.description)
        } catch {
          if configuration.cluster?.adopt != nil, error.code == SystemError.addressInUse {
            findings.append(
              Finding(
                .listeners, .note,
                "listener \(listener.name) opens after the adoption (the takeover from keepalived), once \(endpoint) is free"
              )
            )
            continue
          }
          let remedy =
            switch error.code {
            case SystemError.addressInUse: "run `ss -ltnp` to find the program that uses the port"
            case SystemError.accessDenied: "ports below 1024 need root or CAP_NET_BIND_SERVICE"
            default: "fix the bind setting of listener \(listener.name)"
            }
          findings.append(Finding(.listeners, .failure, "listener \(listener.name): \(error)", remedy))
        }
      }
    }
    if let dns = configuration.dns {
      for endpoint in dns.endpoints + [Endpoint(address: dns.localAddresses[0], port: dns.linkPort)] {
        do throws(SystemError) {
          _ = try DatagramSocket.open(endpoint)
          if endpoint.port == dns.port { try ListeningSocket.checkIsFree(endpoint) }
          good.append("\(endpoint) (dns)")
        } catch {
          let remedy = "free the port (`ss -ltunp` shows which program uses it), and run as root for a port below 1024"
          findings.append(Finding(.listeners, .failure, "dns: \(error)", remedy))
        }
      }
    }
    if findings.isEmpty, !good.isEmpty {
      findings.append(Finding(.listeners, .ok, "can listen on \(Spoken.list(good))"))
    }
    return findings
  }

  // MARK: The network

  private func examine(
    _ cluster: ElectorConfiguration, _ configuration: Configuration?, zonePort: UInt16?, _ findings: inout [Finding]
  ) -> ([StallFigure], [Reach]) {
    let network: NetworkFacts
    do throws(SystemError) { network = try .look() } catch {
      findings.append(Finding(.interfaces, .note, "\(error)"))
      network = NetworkFacts(interfaces: [])
    }
    if !network.interfaces.isEmpty {
      findings += InterfacesLook.judge(network, cluster, agentRuns: agent != nil)
      findings += SteeringLook.look(network, cluster)
      let paths: PathsMode = configuration?.cluster?.paths ?? .act
      findings += GroupLook.look(network, cluster, heedsPaths: paths == .act)
    }
    let silent = (agent?.zone?.someSilent ?? []).compactMap { $0.address.flatMap { IPAddress($0) } }
    let served = configuration.map { DirectLook.listeners(of: $0, servedAt: network.addresses, labels: []) } ?? []
    if cluster.isVoter {
      findings += DirectLook.bootOrder(served) + DirectLook.bypass(configuration?.directListeners ?? [])
      findings += DirectLook.guests(network, listeners: configuration?.directListeners.map(\.name) ?? [])
    }
    if let configuration {
      findings += FirewallLook.look(cluster, configuration, network, served: served, zonePort: zonePort, silent: silent)
    }
    let portIsTaken = ConnectionTable.hasUDPPort(cluster.group.port)
    if agent == nil, portIsTaken {
      findings.append(
        Finding(
          .agent, .warning,
          "another program uses the heartbeat port, UDP \(cluster.group.port) (perhaps an agent with a different --socket path)",
          "pass the agent's socket path with --socket, or find the program with ss -lnup"))
    }
    // Both at once, for the same time; who is slow to speak must be able to.
    let duration = max(self.duration, cluster.heartbeat * 2 + .milliseconds(500))
    var probing = Probing(cluster, agentRuns: agent != nil || portIsTaken)
    let measuring = try? Stalls.begin(duration)
    var heard = probing.listen(duration, network)
    let stalls = measuring?.wait() ?? []
    findings += BondLook.judge(
      silence: configuration?.bondSilence ?? .zero, detection: cluster.heartbeat * Int64(cluster.deadAfter),
      shortestLease: (cluster.vips.compactMap(\.lease) + cluster.services.map(\.lease)).min())
    let survivesPauses: Bool = cluster.vips.allSatisfy { $0.announcement == .arp || $0.servers == .leaseHolder }
    findings.append(
      Stalls.judge(
        stalls, (cluster.heartbeat, cluster.deadAfter), pauseTolerance: survivesPauses ? cluster.pauseTolerance : nil))
    let links = agent?.members.first { $0.isSelf }?.links ?? []
    for index in heard.members.indices {
      if let member = agent?.members.first(where: { $0.name == heard.members[index].name }) {
        heard.members[index].take(member, links: links)
      }
    }
    let setting = ReachWords.Setting(
      usesMulticasts: cluster.transport == .multicast, agentRuns: agent != nil, way: "\(cluster.group)",
      port: cluster.group.port)
    findings += heard.remarks + heard.members.flatMap { ReachWords.judge($0, setting) }
    return (stalls, heard.members)
  }
}
