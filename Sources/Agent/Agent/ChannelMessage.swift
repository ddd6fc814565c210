// What agents tell each other. Values travel as `MessageCoding`: fields and cases may be added, an unknown case is skipped
// by older versions.

package import ACME
package import API
package import APIModel
package import Alerts
package import Control
package import Intents
package import Primitives
package import Quorum
package import Services
package import Zone

package enum ChannelMessage: Codable, Equatable, Sendable {
  /// The first message of both sides.
  case hello(ChannelHello)
  /// Intents to merge: the whole document or a part of it.
  case intents(Intents)
  /// What a node holds and serves; on changes, and at least every second.
  case report(NodeReport)
  /// Answered by `answer` with the same number.
  case command(id: UInt64, ChannelCommand)
  case answer(id: UInt64, ChannelAnswer)
  /// A part of the answer to the command `tellActivity` with this number.
  case activity(id: UInt64, NodeActivity)
  /// Whose votes count.
  case voters(VotersMessage)
  /// The sender has decided about a drain.
  case endDrainTurn(UInt64)
  /// About the record of a service, and who leads it.
  case service(String, ServiceMessage, VoteMark)
  /// About certificates by ACME.
  case acme(ACMEMessage)
  /// Between the desks of alerts.
  case alerts(AlertMessage)
  /// A part of the register of servers, to be merged.
  case zone(RegisterPart)
  /// Each report concerns the drain of the one server in its `draining`.
  case serverReports([NodeReport])
  /// The sender's part in the adoption of keepalived's addresses. `asks`: it wants a fresh report back.
  case adoption(AdoptionReport, asks: Bool)
  /// Nothing else was said for a while.
  case keepAlive
}

/// Which voter speaks, and by which voters' document: its word counts for no other list.
package struct VoteMark: Codable, Equatable, Sendable {
  /// `Voter.folder`; 0 where this node has no vote.
  package var folder: UInt64
  package var ballot: Ballot

  package init(folder: UInt64 = 0, ballot: Ballot = .none) {
    self.folder = folder
    self.ballot = ballot
  }
}

package struct ChannelHello: Codable, Equatable, Sendable {
  package var node: NodeName
  /// Software version, for people.
  package var version: String
  package var intentsDigest: UInt64

  package init(node: NodeName, version: String, intentsDigest: UInt64) {
    self.node = node
    self.version = version
    self.intentsDigest = intentsDigest
  }
}

package enum ChannelCommand: Codable, Equatable, Sendable {
  /// Merge this and put it on the disk.
  case record(Intents)
  /// The same for the register of servers.
  case recordZone(RegisterPart)
  /// Send your activity in parts, and then answer `recorded`.
  case tellActivity
  /// Hand over a VIP that you hold.
  case move(APIMoveRequest)
  /// Let the sender alone decide about drains until it says `endDrainTurn` with the same number.
  case beginDrainTurn(UInt64)
  /// Hand over a service that you lead.
  case moveService(APIMoveRequest)
  /// On the first start of a service the data of this node counts.
  case chooseCopy(service: String, from: NodeName, acceptsLoss: Bool)
  /// Restart your database, or make your replica anew.
  case commandMember(service: String, MemberCommand)
  /// Restart your machine, if it is drained and still has this boot id.
  case reboot(boot: String)
  /// One step of a reload of all members.
  case reload(id: UInt64, JointReloadStep)
}

package enum ChannelAnswer: Codable, Equatable, Sendable {
  /// On the disk; the digest of the whole document there.
  case recorded(digest: UInt64)
  case moved(APIMoveAnswer)
  case reloaded(APIReloadAnswer)
  /// The drains that are known there; nil while somebody else decides.
  case drainTurn(Intents?)
  /// `status` as in HTTP.
  case refused(status: Int, APIError)
}

/// What one node knows of itself that drains elsewhere wait for.
package struct NodeReport: Codable, Equatable, Sendable {
  /// A server whose member is being drained, as this node's balancer sees it.
  package struct Server: Codable, Equatable, Sendable {
    package var pool: String
    package var server: String
    package var member: NodeName
    package var state: ServerState
    package var connections: Int
    /// How long neither a connection nor a new request has been seen on it.
    package var quiet: TimeSpan
    /// Its checks call it up, and the last one passed at most this long ago. Nil otherwise, and from versions that do not tell.
    package var passedAgo: TimeSpan?

    package init(
      pool: String, server: String, member: NodeName, state: ServerState, connections: Int,
      quiet: TimeSpan = .seconds(60)
    ) {
      self.quiet = quiet
      self.pool = pool
      self.server = server
      self.member = member
      self.state = state
      self.connections = connections
    }
  }

  /// A report lists at most this many servers, those with connections first.
  package static let maximumServerCount = 256
  package static let maximumVIPCount = 32

  package var node: NodeName
  package var intentsDigest: UInt64
  /// Nodes whose drain this node has acted upon.
  package var draining: [NodeName]
  /// Nil while the elector does not report.
  package var vipsHeld: [String]?
  /// Nil while the balancer does not serve.
  package var servers: [Server]?
  /// By VIP: members that say to hold it besides another one, as this node's elector hears or sees. Nil from versions that do not
  /// tell.
  package var rivals: [String: [NodeName]]?
  /// Nil from versions that do not know `ChannelCommand.tellActivity`.
  package var network: NetworkSights?
  /// By VIP: the addresses of this node's configuration, where another member has others, of `maximumVIPCount` at most.
  package var vipAddresses: [String: [String]]?
  /// Nodes with a drain that this node's configuration does not list as members. Nil where there are none, and from versions that
  /// do not tell.
  package var formerMembers: [NodeName]?
  /// Its part in each service. Nil from versions that know none.
  package var services: [ServiceView]?
  /// The cluster's keys that this node accepts, as heartbeats call them. Nil from versions that do not tell.
  package var keyIDs: [UInt32]?
  /// Of its register of servers. Nil from versions that know no zone.
  package var zoneDigest: UInt64?
  /// The kernel's boot id. Nil from versions that do not know `ChannelCommand.reboot`.
  package var boot: String?
  /// Nil from versions that do not know `ChannelCommand.reload`.
  package var reloadsJointly: Bool?
  /// Clients on the addresses of VIPs that this node holds or keeps.
  package var clientConnections: Int
  /// Those among them that the balancer does not serve, by endpoint in words.
  package var otherClients: [String: Int]?
  /// By draining node: connections that this node has reset because the deadline had passed. Nil: none, or an older version.
  package var ended: [String: Int]?
  /// Set when it is sent; older versions say nothing.
  package var clock: Clock?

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
    servers: [Server]? = nil,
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
