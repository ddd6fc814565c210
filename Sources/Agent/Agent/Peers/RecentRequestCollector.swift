// Asks the balancers of all members for their failed requests or their busiest clients. Nothing is sent until a caller asks.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives

final class RecentRequestCollector: AgentPart {
  enum Command: Codable, Sendable {
    /// Answered by `RecentRequests`.
    case recentRequests(RecentQuery)
  }

  private typealias Response = (node: String, result: Result<RecentRequests, Refusal>)

  private static let defaultLimit: Int = 20
  /// Longer than a member waits for its balancer, so that its reason arrives.
  private static let timeout: Duration = .seconds(2)
  /// A longer response loses requests until it fits into a frame.
  private static let largestByteCount: Int = ChannelFrame.maximumByteCount - 1_024

  private let supervisor: Supervisor
  private let cluster: Cluster?
  private let node: String

  init(_ context: FeatureContext, supervisor: Supervisor) {
    (self.supervisor, cluster, node) = (supervisor, context.cluster, context.plan.node.text)
  }

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.get(Endpoints.errors) { [self] call in
      let limit: Int = try Self.limit(of: call)
      // A longer text is no ID, and must not make the question too large for the channel.
      let id: String? = call.parameter("id").map { String(decoding: $0.utf8.prefix(256), as: UTF8.self) }
      let (found, missing) = await askAll(.errors(limit: limit, id: id))
      let all: [(node: String, request: RecordedRequest)] = found.flatMap { one in
        one.recent.errors.map { (one.node, $0) }
      }
      let newest = all.newest(limit, share: { $0.request.share }, time: { $0.request.unixNanoseconds })
      return APIErrors(errors: newest.map { APIRecordedRequest($0.request, node: $0.node) }, missing: missing)
    }
    table.get(Endpoints.clients) { [self] call in
      let limit: Int = try Self.limit(of: call)
      // A client may be among the busiest only in the sum of all members.
      let (found, missing) = await askAll(.clients(limit: RecentQuery.largestLimit))
      let clients: [APIClient] = ClientCount.busiest(limit, of: found.flatMap(\.recent.clients)).map { count in
        APIClient(count, nodes: found.filter { $0.recent.clients.contains { $0.key == count.key } }.map(\.node))
      }
      return APIClients(clients: clients, missing: missing)
    }
  }

  func receive(_ event: PeerEvent) {
    guard case (.recentRequests(let query), let reply)? = event.command(Command.self) else { return }
    reply.send(after: { [self] in try ChannelAnswer(encoding: Self.fitted(await supervisor.recentRequests(query))) })
  }

  static func fitted(_ whole: RecentRequests) throws -> RecentRequests {
    var recent: RecentRequests = whole
    while !recent.errors.isEmpty, try MessageCoding.encode(recent).count > largestByteCount {
      recent.errors = recent.errors.newest(recent.errors.count * 7 / 8, share: \.share, time: \.unixNanoseconds)
    }
    return recent
  }

  private static func limit(of call: APICall) throws -> Int {
    guard let text: String = call.parameter("limit") else { return defaultLimit }
    if let limit = Int(text), (1...RecentQuery.largestLimit).contains(limit) { return limit }
    throw Refusal(.invalid, "limit must be a number from 1 to \(RecentQuery.largestLimit)")
  }

  private func askAll(_ query: RecentQuery) async
    -> (found: [(node: String, recent: RecentRequests)], missing: [APIMissingMember])
  {
    let responses: [Response] = await withTaskGroup(of: Response.self) { group in
      group.addTask { (self.node, await self.askBalancer(query)) }
      if let cluster {
        for peer in cluster.plan.cluster.members.map(\.name) where peer != cluster.plan.node {
          group.addTask { (peer.text, await Self.ask(peer, in: cluster, query)) }
        }
      }
      return await group.reduce(into: []) { $0.append($1) }
    }
    var (found, missing): ([(node: String, recent: RecentRequests)], [APIMissingMember]) = ([], [])
    for (node, result) in responses.sorted(by: { $0.node < $1.node }) {
      switch result {
      case .success(let recent): found.append((node, recent))
      case .failure(let refusal): missing.append(APIMissingMember(node: node, reason: refusal.description))
      }
    }
    return (found, missing)
  }

  private func askBalancer(_ query: RecentQuery) async -> Result<RecentRequests, Refusal> {
    do { return .success(try await supervisor.recentRequests(query)) } catch {
      return .failure(error as? Refusal ?? Refusal(.unavailable, "\(error)"))
    }
  }

  private static func ask(_ peer: NodeName, in cluster: Cluster, _ query: RecentQuery) async
    -> Result<RecentRequests, Refusal>
  {
    if cluster.peers.link.connected.contains(peer), cluster.peers.link.level(of: peer) < .numbered {
      return .failure(Refusal(.unavailable, "it runs an earlier release, which records no requests"))
    }
    let answer: ChannelAnswer? = await cluster.peers.request(Command.recentRequests(query), of: peer, timeout: timeout)
    if let recent = answer?.decoded(as: RecentRequests.self) { return .success(recent) }
    return .failure(answer?.refusal ?? Refusal(.unavailable, "its agent did not respond"))
  }
}
