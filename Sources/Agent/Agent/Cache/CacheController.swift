// The agent's share in the last good copies: their conditions and routes, and purges on all members.

internal import APIModel
internal import AgentKit
internal import Control
internal import Intents
internal import Primitives
internal import Settings
internal import Synchronization

final class CacheController: AgentPart {
  /// A longer URL might not fit into the overrides' register.
  private static let longestPurgedURL: Int = 300

  private let supervisor: Supervisor
  private let board: ConfigurationBoard
  private let cluster: Cluster?
  /// The purges that this node's balancer has been told of.
  private let seen: Mutex<[String: PurgeIntent]>

  init(_ context: FeatureContext, supervisor: Supervisor) {
    (self.supervisor, board, cluster) = (supervisor, context.board, context.cluster)
    // A new agent has a new balancer, so earlier purges are done.
    seen = Mutex(context.cluster?.overrides.intents.purges ?? [:])
  }

  func step(_ step: inout ClusterStep) {
    let purges: [String: PurgeIntent] = step.intents.purges
    let before: [String: PurgeIntent] = seen.withLock { exchange(&$0, with: purges) }
    for (key, purge) in purges where purge != before[key] {
      let url: PageURL? = purge.url(after: before[key]).flatMap(PageURL.init)
      supervisor.post(.cache(.purge(url), nil))
      record(url, "ordered on \(key.drop { $0 != "/" }.dropFirst())")
    }
  }

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.get(Endpoints.cache) { [self] _ in
      try requireCache()
      guard let status = supervisor.view.balancer?.cache else {
        throw Refusal(.unavailable, "the balancer has not reported its copies yet")
      }
      return status
    }
    table.post(Endpoints.fetchPage) { [self] request, _ in
      let url: PageURL = try Self.url(request.url ?? "")
      try requireCache()
      guard case .fetched(let visits) = try await ask(.fetch(url)) else { return [] }
      return visits
    }
    table.post(Endpoints.purgeCache) { [self] request, _ in try await purge(request) }
  }

  private func purge(_ request: APICacheRequest) async throws -> APIPurgeAnswer {
    let url: PageURL? = try request.url.map(Self.url)
    guard (url?.description.utf8.count ?? 0) <= Self.longestPurgedURL else {
      throw Refusal(
        .invalid, "the URL is longer than \(Self.longestPurgedURL) bytes (purge its beginning, with * at the end)")
    }
    var missing: [Unconfirmed] = []
    if let overrides = cluster?.overrides {
      let (node, id): (NodeName, UInt64) = (overrides.node, .random(in: 0 ... .max))
      missing = try await overrides.record(.purge(by: node)) {
        try $0.addPurge(of: url?.description, id: id, author: node)
      }
    } else {
      record(url, "ordered by \(request.by ?? "an operator")")
    }
    // The response proves that this node's copies are gone. A balancer that is down has none.
    if supervisor.view.balancerReady { _ = try await ask(.purge(url)) }
    return APIPurgeAnswer(pending: Unconfirmed.unreached(missing), unwritten: Unconfirmed.unwritten(missing))
  }

  private func record(_ url: PageURL?, _ origin: String) {
    supervisor.record("cache_purged", subject: url?.description ?? "all", cause: origin)
  }

  private func ask(_ command: CacheRequest) async throws -> CacheResult {
    let result: CacheResult = try await withCheckedThrowingContinuation { supervisor.post(.cache(command, $0)) }
    if case .refused(let why) = result { throw Refusal(.unavailable, why) }
    return result
  }

  private func requireCache() throws {
    guard !board.configuration.listeners.hasCache else { return }
    throw Refusal(.conflict, "no route keeps copies (add `cache: yes` to a route)")
  }

  private static func url(_ text: String) throws -> PageURL {
    if let url = PageURL(text) { return url }
    throw Refusal(
      .invalid,
      "\"\(text.prefix(80))\" is not a URL of at most \(PageURL.largestByteCount) bytes with a scheme and a host name "
        + "in ASCII (for instance https://www.example.org/)")
  }

  func contribute(to sources: inout APISources) {
    guard let status = sources.view.balancer?.cache else { return }
    for pool in status.pools {
      sources.conditions.append(
        Condition(
          .poolOnCopies, .pool(pool),
          "requests to pool \(pool) fail, and its clients get the last good copies of their pages"))
    }
    for (url, reason) in status.cold.sorted(by: { $0.key < $1.key }) {
      sources.warn(.pageNotWarm, .agent, "the warm page \(url) has no copy on this node: \(reason)")
    }
  }

  func addMetrics(to metrics: inout MetricsText, _ sources: APISources) {
    guard let status = sources.view.balancer?.cache else { return }
    metrics.one("cache_copies", .gauge, "Responses that are kept as last good copies.", [], "\(status.copies)")
    metrics.one("cache_bytes", .gauge, "Memory of the last good copies.", [], "\(status.bytes)")
  }
}
