// Gives the shell the names that the local agent knows. It uses only routes that the agent serves without asking another node.

internal import APIModel
internal import ArgumentParser
internal import Kernel
internal import Primitives

struct NameCompletion {
  enum Kind: Sendable {
    case members, zoneServers, vips, services, pools
    /// As `POOL/SERVER`.
    case poolServers
    /// The pools with `balance: one`.
    case writerPools
    /// These two depend on the previous word.
    case moveTargets, explained
  }

  /// For all requests together. A slower agent gives no names, so that the shell does not hang.
  private static let timeout: TimeSpan = .seconds(1)

  let line: CompletionLine
  private let deadline: Instant = Clock.monotonic + NameCompletion.timeout

  init(_ line: CompletionLine) { self.line = line }

  func names(_ kind: Kind) -> [String] {
    switch kind {
    case .members: fetch(Endpoints.members)?.map(\.name) ?? []
    case .zoneServers: zoneServers
    case .vips: fetch(Endpoints.rules)?.vips.map(\.key) ?? []
    case .services: fetch(Endpoints.rules)?.services.map(\.key) ?? []
    case .pools: pools.map(\.name)
    case .poolServers: pools.flatMap { pool in pool.servers.map { "\(pool.name)/\($0.name)" } }
    case .writerPools: pools.filter { $0.writer != nil }.flatMap { [$0.name, "pool/\($0.name)"] }
    case .moveTargets: moveTargets
    case .explained: explained.flatMap(names)
    }
  }

  private var pools: [APIPool] { fetch(Endpoints.pools) ?? [] }

  /// The agent filters by the prefix, because a zone can have more servers than one page.
  private var zoneServers: [String] {
    let page: APIZonePage? = fetch(Endpoints.zone.query(["name": NodeName.isValid(line.prefix) ? line.prefix : nil]))
    return page?.servers.map(\.name) ?? []
  }

  private var moveTargets: [String] {
    if (names(.vips) + names(.services)).contains(line.previous) { return names(.members) }
    return pools.first { [$0.name, "pool/\($0.name)"].contains(line.previous) }?.servers.map(\.name) ?? []
  }

  private var explained: [Kind] {
    let kinds: [ExplainCommand.Kind: [Kind]] = [
      .vip: [.vips], .service: [.services], .server: [.poolServers], .node: [.members, .zoneServers],
    ]
    return ExplainCommand.Kind(rawValue: line.previous).flatMap { kinds[$0] } ?? []
  }

  private func fetch<Value>(_ endpoint: APIEndpoint<NoBody, Value>) -> Value? {
    let rest: TimeSpan = deadline - Clock.monotonic
    return rest > .zero ? try? AgentClient(option: line.socket, timeout: rest).get(endpoint) : nil
  }
}

extension CompletionKind {
  static func names(_ kinds: NameCompletion.Kind...) -> CompletionKind {
    .custom { (words: [String], index: Int, prefix: String) -> [String] in
      let completion: NameCompletion = NameCompletion(CompletionLine(words: words, index: index, prefix: prefix))
      return completion.line.matches(among: kinds.flatMap(completion.names))
    }
  }
}
