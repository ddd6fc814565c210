// The operators' side of pools with `balance: one`: the status, `afloat move`, and the refusal of members of release 0.3.0.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Services
internal import Settings

extension WriterController: WriterControl {
  /// A change of the writer takes at most `WriterNode.promise` while a majority works.
  private static let changeTimeout: TimeSpan = WriterNode.promise + .seconds(2)
  private static let pollInterval: Duration = .milliseconds(5)

  /// Connected members that would neither vote nor keep to the writer.
  private var outdatedMembers: [String] {
    guard let link: ClusterLink = context.cluster?.peers.link else { return [] }
    return link.connected.filter { link.level(of: $0) < .numbered }.map(\.text).sorted()
  }

  func prepare(_ reload: inout Reload) throws -> PreparedReload? {
    let (running, outdated): ([String: Pool], [String]) = (pools, outdatedMembers)
    guard !outdated.isEmpty,
      let pool = reload.configuration.pools.first(where: { $0.balance == .one && running[$0.name] == nil })
    else { return nil }
    throw Refusal(
      .conflict,
      "pool \(pool.name): `balance: one` needs Afloat 0.4.0 on every member (upgrade \(outdated.shortList) first)")
  }

  func contribute(to sources: inout APISources) {
    let pools: [String: Pool] = pools
    guard !pools.isEmpty else { return }
    let (around, now): (WriterSurroundings, Instant) = (WriterSurroundings(context), Clock.boot)
    for (name, pool) in pools.sorted(by: { $0.key < $1.key }) {
      var shown: APIPool = APIPool(name: name, servers: [])
      shown.writer = APIWriter(
        server: pool.writer, since: pool.node.record.map { APITime(unixNanoseconds: $0.unixMilliseconds &* 1_000_000) },
        cause: pool.node.record?.cause ?? "", confirmed: pool.node.leaseEnd(around.granters) ?? now > now)
      sources.shown.pools.append(shown)
      if sources.poolsInUse.contains(name), let condition: Condition = condition(of: pool, around, now) {
        sources.conditions.append(condition)
      }
    }
    sources.warn(.stateNotStored, .agent, store.error.map { "the writers of pools may change after a restart: \($0)" })
  }

  private func condition(of pool: Pool, _ around: WriterSurroundings, _ now: Instant) -> Condition? {
    let name: String = pool.configuration.name
    if case let outdated = outdatedMembers, !outdated.isEmpty {
      return Condition(
        .noWriter, .pool(name),
        "pool \(name) may have several writers, because \(outdated.shortList) cannot run `balance: one`",
        remedy: "upgrade every member to Afloat 0.4.0", nodes: outdated)
    }
    // A stopped balancer and a pool without working servers have their own conditions.
    guard let servers: [WriterChoice.Server] = around.view(of: pool.configuration).servers,
      servers.contains(where: { $0.verdict == .up })
    else { return nil }
    if pool.node.leaseEnd(around.granters) ?? now <= now {
      let missing: [String] = pool.node.unreachable(around.granters, now: now).map(\.text)
      let cause: String =
        missing.isEmpty ? "the voters have confirmed no writer" : "it needs the vote of \(missing.shortList)"
      return Condition(
        as: now - pool.leasedAt > Self.changeTimeout ? .critical : .degraded, .noWriter, .pool(name),
        "pool \(name) takes no clients on this node: \(cause)",
        remedy: "check that most voters run, reach each other and have this pool", nodes: missing)
    }
    guard !servers.contains(where: { $0.address == pool.node.record?.server && $0.verdict == .up }) else { return nil }
    return Condition(
      as: .degraded, .noWriter, .pool(name),
      "pool \(name) takes no clients on this node: its writer \(pool.writer ?? "") is not up here",
      remedy: "compare afloat pools on the other members, or choose a writer with afloat move pool/\(name) SERVER")
  }

  // MARK: WriterControl

  func steps(ofMoving pool: PoolConfiguration, to server: String) throws -> [String] {
    let former: String? = try admit(pool, server).former
    return [former.map { "every member resets its connections to \($0)" }, "\(server) gets all clients"].compactMap(
      \.self)
  }

  func move(_ pool: PoolConfiguration, _ request: APIMoveRequest) async throws -> APIMoveAnswer {
    let (address, former): (String, String?) = try admit(pool, request.to)
    let began: Instant = Clock.boot
    handle { name, _ in name == pool.name ? .move(to: address) : nil }
    while Clock.boot - began < Self.changeTimeout, let node: WriterNode = pools[pool.name]?.node,
      node.record?.server == address
    {
      if case let now = Clock.boot, node.leaseEnd(WriterSurroundings(context).granters) ?? now > now {
        var answer: APIMoveAnswer = APIMoveAnswer(
          vip: request.vip, from: former, to: request.to, gapMilliseconds: APISources.milliseconds(now - began))
        answer.pool = pool.name
        return answer
      }
      try await Task.sleep(for: Self.pollInterval)
    }
    throw Refusal(
      .unavailable,
      "the voters have not confirmed \(request.to) as the writer of \(pool.name), but the move may still happen "
        + "when they reach this node (see afloat status)")
  }

  private func admit(_ pool: PoolConfiguration, _ name: String) throws(Refusal) -> (address: String, former: String?) {
    guard let address: String = pool.servers.first(where: { $0.name == name })?.authority else {
      throw Refusal(.notFound, "pool \(pool.name) has no server \(name) (it has \(pool.servers.map(\.name).shortList))")
    }
    let view: WriterNode.View = WriterSurroundings(context).view(of: pool)
    guard let running: Pool = pools[pool.name], let server = view.servers?.first(where: { $0.address == address })
    else {
      throw Refusal(.unavailable, "the balancer of this node does not report on pool \(pool.name) (see afloat status)")
    }
    if running.writer == name { throw Refusal(.conflict, "\(name) is already the writer of \(pool.name)") }
    let cause: String
    switch running.node.obstacle(toMoveTo: address, view, now: Clock.boot) {
    case nil: return (address, running.writer)
    case .noMajority: cause = "this node reaches no majority of the voters"
    case .unhealthy: cause = server.verdict == .up ? "it is not up for most voters" : "it is \(server.state)"
    }
    let remedy: String = pool.sentinelRemedy.map { "; \($0)" } ?? ""
    throw Refusal(.conflict, "\(name) cannot become the writer of \(pool.name): \(cause)\(remedy)")
  }
}
