// The members exchange their `HostReport`s, so that each one's status shows a problem before a failover does.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Dispatch
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization

final class HostWatch: AgentPart, FileWatching, ClusterReading {
  enum Message: Codable {
    case hostReport(HostReport)
  }

  enum Command: Codable, Sendable {
    /// The response is the number of joined servers that report to this member, and have no drain.
    case countLiveServers
  }

  private static let interval: Duration = .seconds(2)

  private let place: ApplyPlace
  private let driver: ApplyDriver
  private let hosts = Mutex<[NodeName: HostReport]>([:])
  private let withOtherPasswords = Mutex<Set<NodeName>>([])
  private let servedElsewhere = Mutex<Set<String>>([])
  private let running = Mutex<(any RunningAgent)?>(nil)
  private let isExamining = Atomic(false)
  /// Locked while files are read, so only `examine` takes it.
  private let drift: Mutex<FileDrift>

  init(_ place: ApplyPlace, _ driver: ApplyDriver) {
    (self.place, self.driver) = (place, driver)
    drift = Mutex(FileDrift(place, now: Clock.monotonic))
  }

  var cluster: Cluster { place.cluster }

  func start(_ agent: any RunningAgent) { running.withLock { $0 = agent } }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown { [self] in
      while (try? await Task.sleep(untilPollEvery: Self.interval)) != nil {
        let diskProblem = await driver.retryDisk()
        let isInTrial = await driver.node.isInTrial
        // A root may be on a network file system that hangs, so no task waits for the result.
        guard !isExamining.exchange(true, ordering: .sequentiallyConsistent) else { continue }
        DispatchQueue.global().async { self.examine(diskProblem: diskProblem, isInTrial: isInTrial) }
      }
    }
  }

  private func examine(diskProblem: String?, isInTrial: Bool) {
    let node = plan.node
    let version = place.store.entries.last?.version.id ?? ""
    var report = HostReport(of: node, place.board.configuration)
    if !isInTrial, hosts.withLock({ $0[node]?.passwords }) == report.passwords { report.settledVersion = version }
    comparePasswords(with: report)
    compareRoots(with: report, isInTrial: isInTrial)
    report.tokens = tokenHash
    if let all = controls.view.balancer?.failingServers, !all.isEmpty {
      let first = all.keys.sorted().prefix(HostReport.maximumCount)
      report.failingServers = all.filter { first.contains($0.key) }
    }
    report.errorFindings = controls.view.balancer.map { Array($0.errorFindings.prefix(HostReport.maximumCount)) }
    if !isInTrial, place.board.configuration.cluster?.apply == true, place.board.configuration.mayHoldVIPs(node) {
      report.files = drift.withLock { $0.report(place, now: Clock.monotonic) }
      if driver.worker.restartReason == nil {
        report.unappliedConfiguration = drift.withLock { $0.unappliedConfiguration(place, now: Clock.monotonic) }
      }
    }
    if let diskProblem { report.conditions.append(Condition(.hostProblem, .node(node.text), diskProblem)) }
    peers.send(Message.hostReport(report), to: nil)
    // This member's status has its own warnings already.
    report.conditions.removeAll { $0.severity == .warning }
    hosts.withLock { [report] in $0[node] = report }
    isExamining.store(false, ordering: .sequentiallyConsistent)
  }

  private var tokenHash: UInt16? {
    let (configuration, directory) = (place.board.configuration, place.directory)
    // A witness without the tokens does not serve the API.
    guard configuration.cluster?.apply == true, !configuration.api.listen.isEmpty else { return nil }
    let authority = configuration.api.authority.map { [$0] } ?? []
    let names = (configuration.api.token + configuration.api.readToken + authority).compactMap {
      directory.name(of: LoadedConfiguration.resolve($0.path, besides: directory.file))
    }
    let bytes: [UInt8] = names.flatMap { (try? directory.read($0))?.bytes ?? [] }
    return UInt16(truncatingIfNeeded: StableHash.hash(bytes))
  }

  /// Members load a change at different times, so the last result stands until both have settled on the same version.
  private func comparePasswords(with own: HostReport) {
    let (configuration, node, before) = (place.board.configuration, plan.node, withOtherPasswords.withLock { $0 })
    let differing = hosts.withLock { $0 }.filter { member, other in
      guard member != node, [member, node].allSatisfy(configuration.mayHoldVIPs), other.passwords != own.passwords
      else { return false }
      return before.contains(member)
        || own.settledVersion != nil && other.settledVersion == own.settledVersion && other.digest == own.digest
    }
    withOtherPasswords.withLock { $0 = Set(differing.keys) }
  }

  /// A missing root keeps VIPs away only while another member could serve more. The last result stands while no member runs the
  /// same configuration, and during a trial, which a lost standby would fail.
  private func compareRoots(with own: HostReport, isInTrial: Bool) {
    let missing = Set(own.rootlessRoutes ?? [])
    let others = hosts.withLock { $0 }.filter { $0.key != plan.node && $0.value.digest == own.digest }.values
      .compactMap(\.rootlessRoutes)
    let served = others.filter { missing.isStrictSuperset(of: $0) }.flatMap { missing.subtracting($0) }
    servedElsewhere.withLock { $0 = isInTrial || others.isEmpty ? $0.intersection(missing) : Set(served) }
  }

  var missingFiles: (cause: String, mayPass: Bool)? {
    servedElsewhere.withLock { $0.min() }.map { ("it cannot read the files of route \($0)", true) }
  }

  func receive(_ event: PeerEvent) {
    if case (.countLiveServers, let reply)? = event.command(Command.self), let agent = running.withLock({ $0 }) {
      reply.send(after: { try ChannelAnswer(encoding: await agent.sources().shown.zone?.alive ?? 0) })
    }
    if case .disconnected = event.kind { hosts.withLock { $0[event.peer] = nil } }
    if case .hostReport(let report)? = event.message(Message.self) { hosts.withLock { $0[event.peer] = report } }
  }

  private func addFindings(_ findings: [ErrorFinding], of member: NodeName, to sources: inout APISources) {
    var known = sources.view.balancer?.errorFindings ?? []
    for var finding in findings
    where !known.contains(where: { $0.pool == finding.pool && $0.subject == finding.subject }) {
      finding.message += ", as seen by \(member)"
      known.append(finding)
    }
    sources.view.balancer?.errorFindings = known
  }

  func contribute(to sources: inout APISources) {
    let all = hosts.withLock { $0 }
    let current = all.filter { $0.value.digest == sources.configuration.digest }
    // Members with one and the same file are fine, whichever tool has copied it.
    if Set(all.values.map(\.digest)).count > 1 {
      sources.conditions += all.keys.sorted().compactMap { all[$0]?.unappliedConfiguration }
    }
    for member in withOtherPasswords.withLock({ $0 }).sorted() {
      sources.conditions.append(
        Condition(
          .passwordsOutdated, .node(member.text),
          "\(member) and \(sources.node) use different password files",
          remedy:
            "run afloat apply on the member with the right ones; first copy any outside \(place.directory.root) yourself"
        ))
    }
    for member in place.reachable.sorted() {
      if member != sources.node { addFindings(current[member]?.errorFindings ?? [], of: member, to: &sources) }
      guard let failing = current[member]?.failingServers?.mapValues({ "\($0), as seen by \(member)" }) else {
        continue
      }
      let known = sources.view.balancer?.failingServers ?? [:]
      sources.view.balancer?.failingServers = failing.merging(known) { $1 }
    }
    guard let own = current[sources.node] else { return }
    for (_, report) in current.sorted(by: { $0.key < $1.key }) { sources.conditions += report.conditions }
    let installed = place.store.entries.last?.version.id
    let files = current.keys.sorted().compactMap { current[$0]?.files }.filter { $0.version == installed }
    if Set(files.map(\.hash)).count > 1, Set(files.map(\.lastingHash)).count > 1 {
      sources.conditions += files.compactMap(\.condition)
    }
    if let version = place.store.entries.last?.version.id, own.settledVersion == version, let tokens = own.tokens {
      for member in current.filter({ $0.value.settledVersion == version && $0.value.tokens ?? tokens != tokens }).keys
        .sorted()
      {
        sources.conditions.append(
          Condition(
            .hostProblem, .node(member.text),
            "\(member) and \(sources.node) have different API tokens or authority.key",
            remedy: "run afloat apply on the member with the right ones; copy them to a witness yourself"))
      }
    }
    // A member without a report may have the address.
    for address in own.foreignAddresses
    where plan.cluster.members.allSatisfy({ current[$0.name]?.foreignAddresses.contains(address) == true }) {
      sources.conditions.append(
        Condition(
          .hostProblem, .cluster,
          "a listener binds to \(address), which is neither a VIP nor an address of any member",
          remedy: "correct its `bind`, or add the address"))
    }
  }
}
