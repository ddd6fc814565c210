// The parts of the configuration that a member of a cluster goes by.

package import Control
package import Primitives
package import Settings

package struct ClusterPlan: Equatable, Sendable {
  package var cluster: ElectorConfiguration
  /// Nil where this node has no listeners, and so no balancer.
  package var balancer: BalancerConfiguration?
  /// Drains without a deadline of their own.
  package var drainTimeout: TimeSpan
  package var stopTimeout: TimeSpan = .zero
  package var maximumDraining: Int
  package var services: [ServiceConfiguration]
  package var version: String
  package var drainShares: [String: DrainShare] = [:]
  package var zonePort = ZoneTerms.usualPort
  package var paths: PathsMode = .act
  package var cloud: CloudConfiguration?
  package var directBinds: [DirectListener.Bind] = []

  /// The file's listeners while another proxy still serves on their ports, during an adoption.
  var waitingListeners: [ListenerConfiguration] = []

  /// A drain names the clients of other ports apart.
  package var listenerPorts: Set<UInt16> { Set((balancer?.listeners ?? waitingListeners).flatMap(\.bind).map(\.port)) }

  package init(
    cluster: ElectorConfiguration, balancer: BalancerConfiguration?, drainTimeout: TimeSpan, maximumDraining: Int = 1,
    services: [ServiceConfiguration] = [], version: String
  ) {
    self.services = services
    self.cluster = cluster
    self.balancer = balancer
    self.drainTimeout = drainTimeout
    self.maximumDraining = maximumDraining
    self.version = version
  }

  /// Nil for a lone balancer.
  package init?(_ plan: SupervisorPlan, _ configuration: Configuration) {
    guard let elector = plan.elector else { return nil }
    self.init(
      cluster: elector, balancer: plan.balancer, drainTimeout: configuration.balancer.drainTimeout,
      maximumDraining: configuration.cluster?.maximumDraining ?? 1, services: configuration.services,
      version: Software.version)
    if plan.balancer == nil { waitingListeners = configuration.listeners }
    stopTimeout = plan.drainOnStop
    paths = configuration.cluster?.paths ?? .act
    (cloud, directBinds) = (configuration.cloud, configuration.directListeners.flatMap(\.bind))
    drainShares = configuration.cluster?.drainShares ?? [:]
    zonePort = configuration.cluster?.zonePort ?? ZoneTerms.usualPort
  }

  package var node: NodeName { cluster.node }

  /// Nil if this node is not among the members.
  package var link: ClusterLink.Settings? {
    guard let own = cluster.members.first(where: { $0.name == node }) else { return nil }
    return ClusterLink.Settings(
      node: node, addresses: own.addresses, port: cluster.group.port,
      keys: ChannelKeys(cluster: cluster.clusterName, clusterKeys: cluster.keys),
      peers: cluster.members.filter { $0.name != node }.map { .init(name: $0.name, addresses: $0.addresses) })
  }
}
