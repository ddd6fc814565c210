// Hands one VIP or service to each standby in turn, and back. A standby has served if it keeps the VIP, fails no check that the
// original holder passes, and its programs respond at every port at which those of the original holder did.

internal import APIModel
internal import AgentKit
internal import Control
internal import Grading
internal import Intents
internal import Kernel
internal import Primitives
internal import Settings

struct Drill: ClusterReading, Sendable {
  private struct Baseline {
    var open: Set<Endpoint> = []
    /// These ports belong to the other VIPs of its group. They only have to accept connections.
    var openInGroup: Set<Endpoint> = []
    var bad: Checks = Checks()
    var responses: [VIPPort: ProgramResponse] = [:]
    /// The drill cannot prove service at these.
    var unproved: [VIPPort] = []
    /// The original holder's programs also listen on these.
    var untested: [String] = []
  }

  private static let interval: Duration = .milliseconds(200)
  /// So many probes in a row must be lost.
  private static let lossLimit: Int = 3
  /// A hook may have to start the program behind a port, and a cloud has to follow.
  private static let startTime: TimeSpan = .seconds(10)
  private static let cloudTime: TimeSpan = .seconds(90)
  /// The original holder may need a while to become eligible again, as a former leader does.
  private static let returnTime: TimeSpan = .seconds(30)
  /// A former holder cannot probe the VIP until its address or its route is gone.
  private static let baselineAttempts: Int = 15
  /// A member's grades and report follow the start of a trial within so many intervals.
  private static let trialPolls: Int = 20

  let cluster: Cluster
  let agent: any RunningAgent
  let name: String
  let watch: TimeSpan
  let survey: HolderSurvey
  /// The other VIPs of its group move with it. These are their surveys, by name.
  let groupSurveys: [String: HolderSurvey]

  private var service: ServiceConfiguration? { plan.services.first { $0.name == name } }
  private var vip: VIPConfiguration? { plan.cluster.vips.first { $0.name == (service.map(\.vip) ?? name) } }
  private var isHooked: Bool { vip.map { plan.cluster.vips.hooked.contains($0.name) } ?? false }
  private var status: VIPStatus? { vip.flatMap { vip in controls.view.elector?.vips.first { $0.name == vip.name } } }
  private var holder: NodeName? {
    service == nil ? status?.holder : agent.parts.first(offering: (any ServiceControl).self)?.leader(of: name)
  }

  func run() async -> APIDrill {
    guard let origin: NodeName = holder else {
      return APIDrill(name: name, error: "\(name) has no holder (see afloat status)")
    }
    if intents.drain(of: origin) != nil || service == nil && status?.eligible.contains(origin) != true {
      return APIDrill(
        name: name, error: "\(name) could not return to \(origin), which is not eligible (see afloat status)")
    }
    var baseline: Baseline = Baseline(bad: badChecks(of: origin))
    var found: DrillProbe.Result = DrillProbe.Result()
    var isIncomplete: Bool { baseline.open.isEmpty || !groupSurveys.isEmpty && baseline.openInGroup.isEmpty }
    for attempt in 0..<Self.baselineAttempts where attempt < Self.lossLimit || isIncomplete {
      if attempt >= Self.lossLimit { try? await Task.sleep(for: Self.interval) }
      found = await probe(origin)
      baseline.open.formUnion(found.open)
      baseline.openInGroup.formUnion(await probeGroup(origin).open)
    }
    await addResponses(of: origin, to: &baseline)
    guard holder == origin else {
      return APIDrill(name: name, error: "\(name) has just left \(origin) (see afloat events)")
    }
    // Beside an open port, a required one may belong to a helper.
    let servesUDP: Bool = (vip?.requiredPorts ?? []).contains { $0.isUDP && survey.openPorts.contains($0) }
    if baseline.open.isEmpty, !servesUDP,
      let end: Endpoint = found.refused.first(where: { vip?.requiredPorts.contains(TransportPort($0.port)) == true })
    {
      return APIDrill(
        name: name,
        error:
          "\(origin) refuses clients at \(end), a port that \(name) requires (make the program listen on all addresses)"
      )
    }
    let standbys: [NodeName] = plan.cluster.members.filter { $0.role == .voter && $0.name != origin }.map(\.name)
    var lines: [APIDrill.Member] = []
    var isOver: Bool = false
    for member in standbys.sorted() where service?.postgresql.neverPromoted.contains(member) != true {
      if isOver || Task.isCancelled || intents.drain(of: member) != nil {
        lines.append(
          .init(member.text, .skipped, isOver || Task.isCancelled ? "the drill has ended early" : "it is drained"))
      } else if let cause: String = await knownFault(of: member) {
        lines.append(.init(member.text, .failed, cause))
      } else if let cause: String = await Task(operation: { await move(to: member) }).value {
        lines.append(.init(member.text, .failed, cause))
        isOver = holder == member || holder == nil
      } else {
        lines.append(await judge(member, baseline, for: watch))
        isOver = lines.last?.result != .served
      }
    }
    let hasStandby: Bool = lines.contains { $0.result == .served }
    // A new task does not inherit the cancellation.
    let last: Baseline? = Task.isCancelled ? nil : baseline
    lines.append(await Task { await handBack(to: origin, last) }.value)
    let failed: [String] = lines.filter { $0.result == .failed }.map(\.node)
    let doubt: String? =
      Task.isCancelled ? "the agent's stop has ended the drill" : hasStandby ? nil : "\(name) has no standby"
    return APIDrill(
      name: name, members: lines, error: failed.isEmpty ? doubt : "\(failed.shortList) could not serve \(name)")
  }

  private func addResponses(of origin: NodeName, to baseline: inout Baseline) async {
    // A service's own checks prove it, and its clients' protocol is unknown.
    guard let vip, service == nil else { return }
    let open: [VIPPort] = baseline.open.map { VIPPort(vip.name, $0.address, TransportPort($0.port)) }
    let required: [VIPPort] = vip.requiredPorts.flatMap { port in
      vip.addresses.map { VIPPort(vip.name, $0.address, port) }
    }
    let ports: [VIPPort] = Set(open + required).sorted { $0.description < $1.description }
    let askable: [VIPPort] = ports.filter {
      open.contains($0) || $0.port == TransportPort(ServedPorts.dns, isUDP: true) && vip.announcement != .cloud
    }
    baseline.responses = await responses(of: origin, at: askable.prefix(DrillProbe.maximumAskedCount).map(\.self))
      .filter { $0.value != .none }
    baseline.unproved = ports.filter { baseline.responses[$0] != .served }
    baseline.untested = survey.openPorts.subtracting(ports.map(\.port)).map(\.description).sorted()
  }

  private func responses(of holder: NodeName, at ports: [VIPPort]) async -> [VIPPort: ProgramResponse] {
    guard !ports.isEmpty else { return [:] }
    let found: [ProgramResponse]? = await DrillProbe(cluster: cluster, furtherPorts: []).responses(
      at: ports, besides: holder)
    return Dictionary(zip(ports, found ?? []), uniquingKeysWith: { $1 })
  }

  /// The VIP's hook may open the ports that a standby's rules drop. The trial also covers a hint that has not lasted yet.
  private func beginHookTrial(on member: NodeName) async {
    guard let vip, isHooked else { return }
    if member == plan.node {
      await agent.parts.first(offering: NetworkMonitor.self)?.beginHookTrial(of: vip.name)
    } else {
      peers.send(NetworkMonitor.Message.hookTrial(vip: vip.name), to: member)
    }
    let group: [String] = plan.cluster.vips.moving(with: vip.name).map(\.name)
    // The grades come by heartbeat, and the report that the preflight reads may come later.
    var isClosed: Bool {
      cluster.state.networkFaults.closedPorts[member] != nil
        || group.contains { badChecks(of: member, for: $0) == .ports }
    }
    for _ in 0..<Self.trialPolls where isClosed { try? await Task.sleep(for: Self.interval) }
  }

  /// `afloat move` only warns of these.
  private func knownFault(of member: NodeName) async -> String? {
    await beginHookTrial(on: member)
    guard service == nil, let vip else { return nil }
    return await agent.parts.risks(of: .move([vip], to: member)).first { $0.kind == .successorFaulty }?.cause
  }

  /// Returns the refusal.
  private func move(to member: NodeName, isForced: Bool = false) async -> String? {
    var request: APIMoveRequest = APIMoveRequest(vip: name, to: member.text)
    request.force = isForced
    do { _ = try await agent.move(request) } catch { return "\(error)" }
    controls.record("move_done", subject: name, cause: "a drill moved it to \(member)")
    for _ in 0..<50 where holder != member { try? await Task.sleep(for: .milliseconds(20)) }
    return nil
  }

  /// Without a `baseline` the agent is stopping, and must not wait.
  private func handBack(to origin: NodeName, _ baseline: Baseline?) async -> APIDrill.Member {
    let deadline: Instant = Clock.monotonic + (baseline == nil ? .seconds(1) : Self.returnTime)
    var refusal: String?
    while holder != origin, Clock.monotonic < deadline {
      await beginHookTrial(on: origin)
      refusal = await move(to: origin, isForced: service == nil)
      if intents.drain(of: origin) != nil { break }
      if refusal != nil { try? await Task.sleep(for: .seconds(1)) }
    }
    if let refusal, holder != origin {
      return .init(origin.text, .failed, "\(name) stays on \(holder?.text ?? "no node"): \(refusal)")
    }
    guard let baseline else { return .init(origin.text, .skipped, "the drill has ended early") }
    var line: APIDrill.Member = await judge(origin, baseline, for: .zero)
    if line.result == .served, !baseline.open.isEmpty { line.detail = "it has \(name), as before the drill" }
    return line
  }

  private func judge(_ member: NodeName, _ baseline: Baseline, for watch: TimeSpan) async -> APIDrill.Member {
    func failure(_ cause: String) -> APIDrill.Member { .init(member.text, .failed, cause) }
    func list(_ ends: Set<Endpoint>) -> String { ends.map(\.description).sorted().shortList }
    let began: Instant = Clock.monotonic
    let expected: Set<Endpoint> = baseline.open.union(baseline.openInGroup)
    var (losses, silences): (Int, Int) = (0, 0)
    var awaited: [VIPPort] = Array(baseline.responses.keys)
    repeat {
      let bad: Checks = badChecks(of: member).subtracting(baseline.bad)
      if !bad.isEmpty {
        let names: String = Checks.named.filter { !bad.isDisjoint(with: $0.check) }.map(\.name).shortList
        return failure(
          bad.pathFault.map { "it \($0.predicate) (\($0.remedy))" }
            ?? "it fails the check of its \(names) (run afloat events there)")
      }
      guard holder == member else { return failure("it did not keep \(name) (run afloat events there)") }
      var doubt: String? = await unconfirmedReach()
      if doubt == nil, !expected.isEmpty {
        var found: DrillProbe.Result = await probe(member)
        if !baseline.openInGroup.isEmpty { found.add(await probeGroup(member)) }
        let missing: Set<Endpoint> = expected.subtracting(found.open)
        let isLost: Bool =
          !missing.isDisjoint(with: found.dropped)
          || !isHooked && service == nil && !missing.isDisjoint(with: found.refused)
        losses = isLost ? losses + 1 : 0
        if !missing.isEmpty {
          doubt =
            found.isEmpty
            ? "no other member can probe \(list(missing))"
            : "its peers cannot reach \(list(missing)) (run afloat doctor there)"
        }
      }
      if doubt == nil, !awaited.isEmpty {
        let found: [VIPPort: ProgramResponse] = await responses(of: member, at: awaited)
        awaited.removeAll { found[$0] == .served || found[$0] == baseline.responses[$0] }
        silences = awaited.isEmpty || found.isEmpty || isHooked ? 0 : silences + 1
        doubt = awaited.first.map {
          "its program \(found[$0] == .error ? "sends an error" : "does not respond") on \($0)"
        }
      }
      let elapsed: TimeSpan = Clock.monotonic - began
      if let doubt,
        max(losses, silences) >= Self.lossLimit
          || elapsed >= watch + (vip?.announcement != .cloud ? Self.startTime : Self.cloudTime)
      {
        return failure(doubt)
      }
      if doubt == nil, elapsed >= watch {
        let proved: Set<Endpoint> =
          service == nil
          ? Set(
            baseline.responses.filter { $0.value == .served }.keys.map {
              Endpoint(address: $0.address, port: $0.port.number)
            }) : baseline.open
        let parts: [String?] = [
          "its checks pass",
          proved.isEmpty ? nil : "and it \(service == nil ? "responds" : "accepts connections") at \(list(proved))",
          baseline.unproved.isEmpty
            ? proved.isEmpty ? "but no port could be probed" : nil
            : "but no response proves service at \(baseline.unproved.map(\.description).shortList)",
        ]
        let rest: String = baseline.untested.isEmpty ? "" : " (not tested: port \(baseline.untested.shortList))"
        return .init(member.text, .served, parts.compactMap(\.self).joined(separator: ", ") + rest)
      }
    } while (try? await Task.sleep(
      for: losses + silences > 0 || Clock.monotonic - began < .seconds(1) ? Self.interval : .seconds(1))) != nil
    return .init(member.text, .skipped, "the drill has ended early")
  }

  private func unconfirmedReach() async -> String? {
    guard let vip, vip.announcement != .arp, let reach: APIReach = await agent.sources().shown.reach[vip.name] else {
      return nil
    }
    return reach.confirmed ? nil : reach.summary
  }

  private func probe(_ holder: NodeName) async -> DrillProbe.Result {
    guard let vip else { return DrillProbe.Result() }
    return await DrillProbe(cluster: cluster, furtherPorts: survey.ports).ask(about: vip.name, besides: holder)
  }

  private func probeGroup(_ holder: NodeName) async -> DrillProbe.Result {
    var all: DrillProbe.Result = DrillProbe.Result()
    for (name, survey) in groupSurveys {
      all.add(await DrillProbe(cluster: cluster, furtherPorts: survey.ports).ask(about: name, besides: holder))
    }
    return all
  }

  private func badChecks(of member: NodeName) -> Checks { vip.map { badChecks(of: member, for: $0.name) } ?? Checks() }

  private func badChecks(of member: NodeName, for vip: String) -> Checks {
    guard let elector: ElectorStatus = controls.view.elector,
      let status: VIPStatus = elector.vips.first(where: { $0.name == vip })
    else { return Checks() }
    return elector.grades(for: status).first { $0.member == member }?.grades.faults ?? Checks()
  }
}
