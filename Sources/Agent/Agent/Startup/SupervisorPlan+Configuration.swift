// From a configuration file to the children's plan.

internal import AgentKit
internal import Control
internal import Cryptography
internal import Kernel
internal import Primitives
internal import Settings

extension SupervisorPlan {
  init(_ loaded: LoadedConfiguration, node: NodeName, directories: Directories) throws {
    let configuration = loaded.configuration
    let cookieKeys =
      loaded.keys.isEmpty
      ? [try directories.loneCookieKey()]
      : loaded.keys.map { KeyDerivation.derive(.cookie, from: $0, byteCount: 16) }
    var balancer: BalancerConfiguration?
    var earlier: [String] = []
    if configuration.needsBalancer {
      var settings = configuration.balancer(
        node: node, cores: Threads.allowedCores().count, cookieKeys: cookieKeys)
      let binds = configuration.listeners.reduce(0) { $0 + $1.bind.count }
      guard binds <= AgentProgram.maximumSockets else {
        throw StartFailure(
          "\(binds) listen addresses exceed the limit of \(AgentProgram.maximumSockets)", exitStatus: 2)
      }
      settings.threads = min(settings.threads, AgentProgram.maximumSockets / max(1, binds))
      earlier = EarlierDefaults(stateDirectory: directories.state).restore(
        in: &settings.listeners, pools: configuration.pools, digest: configuration.digest)
      for place in settings.listeners.indices where !settings.listeners[place].proxySenders.isEmpty {
        settings.listeners[place].addDefaultSenders(
          NetlinkConnection.ownNetworks().sorted { $0.key < $1.key }.flatMap(\.value))
      }
      balancer = settings
    }
    var plan = SupervisorPlan(
      node: node, elector: configuration.elector(node: node, keys: loaded.keys), balancer: balancer,
      user: Privileges.serviceUser(), drainOnStop: configuration.balancer.stopTimeout)
    if let dns = configuration.dns, !dns.isWitness { plan.farewellToSites = min(dns.deadAfter * 3 / 10, .seconds(1)) }
    plan.votedPools = configuration.votedPools
    plan.siteKeys = loaded.siteKeys
    plan.earlierDefaults = earlier
    plan.programEnvironment = [
      "PATH=\(ProgramEnvironment.searchPath)", "AFLOAT_NODE=\(node)",
      "AFLOAT_SOCKET=\(directories.socketPath)",
    ]
    plan.programEnvironment.exempt = ExemptPrograms(stateDirectory: directories.state).commands(for: configuration)
    self = plan
  }

  /// The configuration with what should be known of the
  func noted(in configuration: Configuration) -> Configuration {
    var configuration = configuration
    let exposed: [ExposedProgram] = configuration.exposedPrograms(ProgramOwnership.exposure).filter {
      $0.user == nil || programEnvironment.exempt.contains($0.command)
    }
    func fault(_ path: String) -> String? {
      exposed.contains { $0.command[0] == path } ? nil : Files.faultOfProgram(path)
    }
    configuration.warnings += configuration.machineWarnings(
      program: fault, folder: Files.faultOfServedFolder, group: Files.faultOfGroup, exists: Files.exists)
    configuration.warningSubjects = configuration.subjectsOfProgramWarnings(fault)
    for program in exposed {
      let isExempt: Bool = programEnvironment.exempt.contains(program.command)
      let message: String = isExempt ? program.messageOfExemption : program.message
      configuration.warnings.append(message)
      configuration.warningSubjects[message] = program.subject
    }
    configuration.warnings += earlierDefaults
    if user == Privileges.standInUser, elector != nil || balancer != nil {
      configuration.warnings.append("system user `afloat` does not exist, so the elector and balancer run as `\(user)`")
    }
    return configuration
  }
}
