// Turns a request into a rolling run, and refuses one that cannot work before any node is drained.

internal import APIModel
internal import AgentKit
internal import Control
internal import Cryptography
internal import Kernel
internal import Primitives
internal import Zone

extension RollingCluster {
  /// Each running command has a thread.
  private static let maximumParallel = 100
  private static let usualRollingTimeout = TimeSpan.seconds(600)
  private static let longestRollingTimeout = TimeSpan.seconds(86_400)

  func planRolling(_ request: APIRollingRequest, _ control: any DrainControl) async throws -> (
    StoredRolling, warnings: [String]
  ) {
    let reboots = request.reboot == true
    guard reboots == (request.command == nil) else {
      throw Refusal(.invalid, "a rolling run needs either --reboot or a command, but not both")
    }
    let parallel = request.parallel ?? 1
    guard (1...Self.maximumParallel).contains(parallel) else {
      throw Refusal(.invalid, "--parallel must be from 1 to \(Self.maximumParallel)")
    }
    let timeout = request.timeoutMilliseconds ?? Self.usualRollingTimeout.milliseconds
    // Every drain of a server in a pool takes `DrainProgress.quietFor`, and a report on top.
    guard (5_000...Self.longestRollingTimeout.milliseconds).contains(timeout) else {
      throw Refusal(.invalid, "the timeout must be from 5 s to 24 h")
    }
    let environment = ["PATH": RollingProgram.usualPath].merging(request.environment ?? [:]) { $1 }
    let command = request.command.map {
      RollingProgram(words: $0, folder: request.folder ?? "/", environment: environment)
    }
    if let obstacle = command?.obstacle { throw Refusal(.invalid, obstacle) }
    let deadline: TimeSpan? = try deadline(of: request)
    let selected: [RollingTarget] = try targets(of: request)
    let absent: [RollingTarget] = selected.filter { $0.serial.flatMap { zone.register.kept[$0] } != nil }
    guard absent.count < selected.count else {
      throw Refusal(.conflict, "no selected server can take its turn; cut off: \(absent.map(\.name.text).shortList)")
    }
    var record: RollingRecord = RollingRecord(
      node: plan.node, targets: selected.filter { !absent.contains($0) }, reboots: reboots, parallel: parallel,
      timeout: .milliseconds(timeout))
    (record.deadline, record.forces) = (deadline, request.onDeadline == .force ? true : nil)
    let stored = StoredRolling(
      id: Hexadecimal.text(SecureRandom.bytes(4)), action: command?.words.first ?? "reboot", by: request.by ?? "root",
      startedUnixNanoseconds: Clock.unixNanoseconds, command: command, absent: absent.isEmpty ? nil : absent,
      record: record)
    return (stored, try await preflight(stored.record, control))
  }

  private func deadline(of request: APIRollingRequest) throws -> TimeSpan? {
    guard let milliseconds: Int64 = request.deadlineMilliseconds else {
      return request.onDeadline == nil ? nil : plan.drainTimeout
    }
    guard (0...Self.longestRollingTimeout.milliseconds).contains(milliseconds) else {
      throw Refusal(.invalid, "the deadline must be at most 24 h")
    }
    guard milliseconds > 0 || request.onDeadline != .force else {
      throw Refusal(.invalid, "a run that forces its drains needs a deadline, such as 10m")
    }
    return .milliseconds(milliseconds)
  }

  private func targets(of request: APIRollingRequest) throws -> [RollingTarget] {
    let names = request.nodes ?? []
    guard names.isEmpty != (request.label == nil) else {
      throw Refusal(.invalid, "a rolling run needs either --label or --node, but not both")
    }
    let members = plan.cluster.members.map { RollingTarget(name: $0.name, serial: nil) }
    if request.label == ZoneTerms.coreLabel { return members }
    if let label = request.label {
      let register: ZoneRegister = zone.register
      let known: [ServerRecord] =
        register.servers.filter { core.isServer($0.name) }
        + register.kept.values.filter { core.keptServer($0.name) != nil }
      let found = known.filter { $0.labels.value.contains(label) }
      guard !found.isEmpty else {
        throw Refusal(.notFound, "no server has the label \(label) (run `afloat members --all` to see the labels)")
      }
      return found.sorted { $0.name < $1.name }.map { RollingTarget(name: $0.name, serial: $0.serial) }
    }
    var seen: Set<String> = []
    return try names.filter { seen.insert($0).inserted }.map { name in
      if let member = members.first(where: { $0.name.text == name }) { return member }
      let server = try core.servers([name])[0]
      return RollingTarget(name: server.name, serial: server.serial)
    }
  }

  /// Returns warnings.
  private func preflight(_ record: RollingRecord, _ control: any DrainControl) async throws -> [String] {
    let drains = allDrains
    let undrained: [RollingTarget] = record.targets.filter { drains[$0.name] == nil }
    let lost: [RollingTarget] = undrained.filter { life(of: $0) == nil && sight(of: $0).isLost }
    let free: [RollingTarget] = undrained.filter { !lost.contains($0) }
    let taken = record.targets.filter { drains[$0.name] != nil }.map(\.name.text)
    guard let first = free.first else {
      guard lost.isEmpty else {
        throw Refusal(
          .conflict, "no selected server can take its turn; unreachable and down: \(lost.map(\.name.text).shortList)")
      }
      throw Refusal(
        .conflict, "all selected nodes are already drained: \(taken.shortList) (run `afloat undrain NODE` first)")
    }
    for target in free where target.serial == nil {
      guard members.contains(where: { $0.name != target.name && $0.mayHold }) else {
        throw Refusal(.conflict, "\(target.name) cannot be drained: no other member is eligible for its VIPs")
      }
      try keepMajority(without: target.name)
    }
    let silent = free.filter { life(of: $0) == nil }
    if let target = silent.first(where: { record.reboots || $0.serial == nil }) {
      throw Refusal(
        .conflict, "the agent of \(target.name) is unreachable (start it, or drain the node so that the run skips it)")
    }
    if record.reboots, let target = free.first(where: { life(of: $0)?.boot == nil }) {
      throw Refusal(
        .conflict, "\(target.name) cannot read its boot id in /proc, so its reboot cannot be detected")
    }
    var warnings = poolWarnings(Set(free.map(\.name)))
    if free.contains(where: { $0.serial == nil }) { warnings += settlingWarnings(record) }
    warnings += core.unheardMembers.map {
      "\($0.name) is unreachable: if it is still running, it keeps sending clients to drained nodes"
    }
    if !taken.isEmpty { warnings.append("nodes drained by somebody else are skipped: \(taken.shortList)") }
    if !lost.isEmpty {
      warnings.append("servers that stay unreachable and down are skipped: \(lost.map(\.name.text).shortList)")
    }
    if !silent.isEmpty {
      warnings.append("the run will stop at these nodes if they stay unreachable: \(silent.map(\.name.text).shortList)")
    }
    do { _ = try await control.drain(APIDrainRequest(node: first.name.text, check: true), from: plan.node) } catch {
      warnings.append("the run has to wait before its first drain: \(Self.withoutOverride(error))")
    }
    return warnings
  }

  private func settlingWarnings(_ record: RollingRecord) -> [String] {
    electedVIPs.compactMap { vip -> String? in
      let slowest: TimeSpan = vip.requires.map(\.kind.detectionTime).max() ?? .zero
      guard slowest > record.longestSettling else { return nil }
      return "a requirement of VIP \(vip.name) takes up to \(slowest.milliseconds / 1_000) s to fail, "
        + "so the run may miss a broken member (raise --timeout to that time)"
    }
  }

  private func poolWarnings(_ names: Set<NodeName>) -> [String] {
    var warnings: [String] = []
    for pool in plan.balancer?.pools ?? [] {
      let owners = Set(pool.servers.map(\.member))
      guard names.contains(where: { owners.contains($0) }) else { continue }
      if owners.count == 1 {
        warnings.append("pool \(pool.name) has a single node, so it is down while that node is drained")
      }
      if case .none = pool.check.kind {
        warnings.append("pool \(pool.name) has no checks, so the run cannot detect a broken server")
      }
    }
    return warnings
  }
}
