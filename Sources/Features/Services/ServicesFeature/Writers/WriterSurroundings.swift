// The cluster and the balancer's checks at one moment, as a `WriterNode` needs them.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Services

struct WriterSurroundings {
  /// A balancer with thousands of servers reports every 5 s.
  private static let statusFreshFor: TimeSpan = .seconds(6)

  private struct Reader: ClusterReading { let cluster: Cluster }

  let members: [NodeName]
  let voters: [NodeName]
  let granters: VoterLists
  private let status: BalancerStatus?

  init(_ context: FeatureContext) {
    let view: NodeView = context.controls.view
    let isFresh: Bool = view.balancerAt.map { Clock.monotonic - $0 <= Self.statusFreshFor } ?? false
    status = isFresh ? view.balancer : nil
    guard let cluster: Reader = context.cluster.map(Reader.init) else {
      (members, voters, granters) = ([context.plan.node], [context.plan.node], VoterLists([context.plan.node]))
      return
    }
    let (all, set): ([ClusterMember], VoterSet) = (cluster.members, cluster.voterSet)
    members = all.map(\.name)
    voters = Set(set.names + set.former).sorted()
    guard set.names.count == 2, !set.isRecovering else {
      granters = VoterLists(old: set.former.isEmpty ? set.names : set.former, new: set.names)
      return
    }
    // A pair has no majority after a failure, so one member grants alone.
    let first: String? = cluster.plan.cluster.vips.first?.name
    let holder: NodeName? = view.elector?.vips.first { $0.name == first }?.holder
    let living: NodeName? = all.filter { $0.alive && set.names.contains($0.name) }.map(\.name).min()
    granters = VoterLists((holder ?? living).map { [$0] } ?? set.names)
  }

  func view(of pool: PoolConfiguration) -> WriterNode.View {
    let known: [String: ServerStatus]? = status?.pools.first { $0.name == pool.name }?.byName
    var view: WriterNode.View = WriterNode.View(
      granters: granters, voters: voters,
      servers: known.map { known in pool.servers.map { Self.judge($0, known[$0.name]) } },
      unixMilliseconds: Clock.unixNanoseconds / 1_000_000)
    view.expectsOnePrimary = pool.check.login?.role == .primary && pool.mostPassing == 1
    return view
  }

  private static func judge(_ server: ServerConfiguration, _ status: ServerStatus?) -> WriterChoice.Server {
    let (verdict, state): (WriterVerdict, String) =
      switch status?.state {
      case nil, .starting: (.unknown, "waiting for a check")
      case .down: (.down, "down (\(status?.lastCheck ?? ""))")
      case .drain: (.leaving, "drained")
      case .maint: (.leaving, "in maintenance")
      case .up, .backup: status?.weight == 0 ? (.leaving, "set to weight 0") : (.up, "up")
      }
    var judged: WriterChoice.Server = WriterChoice.Server(
      address: server.authority, name: server.name, isBackup: server.isBackup, verdict: verdict, state: state)
    judged.isReplica = status?.exclusion == .replica
    return judged
  }
}
