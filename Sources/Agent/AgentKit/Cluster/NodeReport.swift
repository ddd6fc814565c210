// The report that each member sends to the others.

package import APIModel
internal import Control
package import Drains
internal import Kernel
package import Primitives
package import Quorum

/// What one node knows of itself that drains elsewhere wait for.
package struct NodeReport: Codable, Equatable, Sendable {
  package struct Received: Equatable, Sendable {
    package var report: NodeReport
    package var at: Instant

    package init(report: NodeReport, at: Instant) { (self.report, self.at) = (report, at) }
  }

  /// An older report proves nothing.
  package static let freshFor: TimeSpan = DrainProgress.freshFor
  /// A report lists at most this many servers, those with connections first.
  package static let maximumServerCount = 256
  package static let maximumVIPCount = 32

  package var node: NodeName
  package var intentsDigest: UInt64
  /// Nodes whose drain this node has acted upon.
  package var draining: [NodeName]
  /// Nil while the elector does not report.
  package var vipsHeld: [String]?
  /// It has handed these over, and still serves their earlier connections.
  package var vipsKept: [String]?
  /// By VIP of a draining node: the reason why a cloud may still send its clients there.
  package var vipsRouted: [String: String]?
  /// Nil while the balancer does not serve.
  package var servers: [ServerUse]?
  /// By VIP: members that say to hold it besides another one, as this node's elector hears or sees.
  package var rivals: [String: [NodeName]]?
  package var network: NetworkSights?
  /// By VIP: the addresses of this node's configuration, where another member has others, of `maximumVIPCount` at most.
  package var vipAddresses: [String: [String]]?
  /// Nodes with a drain that this node's configuration does not list as members. Nil if there are none.
  package var formerMembers: [NodeName]?
  /// Its part in each service.
  package var services: [ServiceView]?
  /// The packed `Grades` of the default route at its own address, for services without a VIP.
  package var ownRoute: UInt64?
  package var siteDuties: SiteDuties?
  /// The cluster's keys that this node accepts, as heartbeats call them.
  package var keyIDs: [UInt32]?
  /// Of its register of servers.
  package var zoneDigest: UInt64?
  /// Of the certificate files of its listeners; nil without such a listener.
  package var certificateNameCount: Int?
  /// The kernel's boot id. Empty if it cannot be read.
  package var boot: String?
  /// Only release 0.3.0 reads this.
  package var reloadsJointly: Bool?
  /// Clients on the addresses of VIPs that this node holds or keeps.
  package var clientConnections: Int
  /// Those among them that the balancer does not serve, by endpoint in words.
  package var otherClients: [String: Int]?
  /// By draining node: connections that this node has reset because the deadline had passed. Nil if there are none.
  package var ended: [String: Int]?
  /// This node's rolling run no longer waits for the UDP flows of these draining nodes, so every member moves them.
  package var overdue: [NodeName]?
  /// The nodes on which this node's rolling run works now.
  package var runTargets: [NodeName]?
  /// Set while this node has an unfinished rolling run.
  package var hasRollingRun: Bool?
  /// The voters' document, while a recovery is unfinished. See `VoterSet`.
  package var recoveredVoters: VotersDocument?
  /// By overdue node: the flows that this node has moved.
  package var movedFlows: [String: Int]?
  /// Set when it is sent.
  package var clock: Clock?

  package var isNamedByDNS: Bool {
    siteDuties?.obstacle != nil || (services ?? []).contains { $0.cachedNameSeconds != nil }
  }

  package struct Clock: Codable, Equatable, Sendable {
    /// The time of day.
    package var unixNanoseconds: Int64
    package var drains: [DrainClock.Age]

    package init(unixNanoseconds: Int64, drains: [DrainClock.Age]) {
      self.unixNanoseconds = unixNanoseconds
      self.drains = drains
    }
  }

  package init(
    node: NodeName, intentsDigest: UInt64, draining: [NodeName] = [], vipsHeld: [String]? = nil,
    servers: [ServerUse]? = nil,
    clientConnections: Int = 0
  ) {
    self.node = node
    self.intentsDigest = intentsDigest
    self.draining = draining
    self.vipsHeld = vipsHeld
    self.servers = servers
    self.clientConnections = clientConnections
  }
}
