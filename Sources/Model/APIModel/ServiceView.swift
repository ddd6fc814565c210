// One node's report on its own part in a service. Agents exchange these, so that every node can show the whole.

package import Control
package import Primitives

package struct ServiceView: Codable, Equatable, Sendable {
  package enum Phase: String, Codable, Sendable {
    case following
    /// Has the lease, and asks whether it may lead.
    case standing
    /// Becomes the leader; clients have to wait.
    case promoting
    /// Clients are served.
    case leading
  }
  /// Of the copy here.
  package enum Role: String, Codable, Sendable {
    case leader, follower, stopped, none
    /// This node votes, and has no copy.
    case witness
  }

  /// The result of this node's probes of the leader's ports.
  package struct LeaderPorts: Codable, Equatable, Sendable {
    package var leader: NodeName
    /// They accept or refuse connections.
    package var responding: [UInt16] = []
    /// They have accepted connections before, and no longer respond.
    package var closed: [UInt16] = []
    /// This member has a pool with `role: leader`, and gets no response at the VIP.
    package var isPoolCutOff: Bool?

    package init(leader: NodeName) { self.leader = leader }
  }

  /// The latest terms that wrote a replica's data. With them, the positions of two nodes can be compared.
  package struct Lineage: Codable, Equatable, Sendable {
    /// A hash of the data's identity.
    package var identity: UInt64
    /// Oldest first. An unmarked stretch has an empty term.
    package var terms: [String]
    package var starts: [UInt64]

    package init(identity: UInt64, terms: [String], starts: [UInt64]) {
      (self.identity, self.terms, self.starts) = (identity, terms, starts)
    }
  }

  package var name: String
  package var phase: Phase
  package var role: Role
  /// `17.n2`: of the newest leader that this node knows of, and who that is.
  package var term: String?
  package var leader: NodeName?
  /// How far the copy here is; nil where that is not known.
  package var position: UInt64?
  package var lineage: Lineage?
  /// It could lead.
  package var isFit: Bool
  /// Of a follower: it receives from the leader.
  package var isStreaming: Bool
  /// The copies that count, the leader's among them, and how many of them besides the leader's have each write.
  package var copies: [NodeName]
  package var acknowledgements: Int
  package var isPaused: Bool
  /// Why it does not lead, or why the copy is not fit; empty where there is nothing to say.
  package var reason: String
  /// The hook that runs.
  package var hook: String?
  /// When this node began to lead, or saw the leader change; 0 if that is not known.
  package var sinceUnixNanoseconds: Int64

  /// It knows of writes that the present leader has lost.
  package var knowsLostWrites: Bool?
  /// Users wrote to its data outside the service's terms, and the leader lacks those writes.
  package var hasOwnWrites: Bool?
  package var holdsUserData: Bool?
  /// These nodes had writes that the leader lacks, and this node has not seen them stream since.
  package var nodesAhead: [NodeName]?
  /// Its data is older than acknowledged writes.
  package var isRolledBack: Bool?
  /// Of a candidate: by the majority's record it may lack acknowledged writes, so it will not lead.
  package var isStale: Bool?
  /// Of a leader that serves: the replicas that stream from it, with the bytes that each has yet to receive.
  package var connected: [String: UInt64]?
  /// Errors of the agent that keep it from voting or leading.
  package var problems: [String]?
  /// Members whose heartbeats arrive here, and whose agents do not report. Their votes would not arrive either.
  package var unheard: [NodeName]?
  /// Of a replica: the bytes that it has received and not replayed.
  package var unreplayed: UInt64?
  /// It holds its replay back.
  package var isDelayed: Bool?
  /// It has handed the lead over as planned, a moment ago.
  package var hasHandedOver: Bool?
  /// A planned stop waits for the units here.
  package var isStoppingUnits: Bool?
  /// The last planned stop had to kill a unit. This lasts until the next promotion here.
  package var stopError: String?
  /// The same for a stop during the present drain.
  package var drainError: String?
  package var database: DatabaseDetails?
  /// Counts the `restart` and `reinit` commands that have ended here, and has the error of the last one.
  /// The count is nil until the service has started on this node.
  package var commandsDone: Int?
  package var commandError: String?
  package var leaderPorts: LeaderPorts?
  /// For so many more seconds, cached answers for the DNS names that follow the service may send clients to this node.
  package var cachedNameSeconds: Int?
  /// This node's site is not known to meet the requirements of those names, wherever they point.
  package var siteFault: SiteFault?
  /// This node leads, and has yet to write DNS updates.
  package var hasPendingNames: Bool?
  /// This node is exempt from the pause, and ends it once it leads.
  package var isResuming: Bool?
  /// This node does not take over. Before a leader under release 0.3.0 removes a service, it waits for this from all others.
  package var isRenounced: Bool?

  package init(
    name: String, phase: Phase = .following, role: Role = .none, term: String? = nil, leader: NodeName? = nil,
    position: UInt64? = nil, isFit: Bool = false, isStreaming: Bool = false, copies: [NodeName] = [],
    acknowledgements: Int = 0, isPaused: Bool = false, reason: String = "", hook: String? = nil,
    sinceUnixNanoseconds: Int64 = 0
  ) {
    self.name = name
    self.phase = phase
    self.role = role
    self.term = term
    self.leader = leader
    self.position = position
    self.isFit = isFit
    self.isStreaming = isStreaming
    self.copies = copies
    self.acknowledgements = acknowledgements
    self.isPaused = isPaused
    self.reason = reason
    self.hook = hook
    self.sinceUnixNanoseconds = sinceUnixNanoseconds
  }

  package struct SiteFault: Codable, Equatable, Sendable {
    package var nameCount: Int
    /// Of one of those names.
    package var cause: String

    package init(nameCount: Int, cause: String) { (self.nameCount, self.cause) = (nameCount, cause) }
  }

  /// Why every possible successor would serve fewer of the names that follow this leader. `others` are the other nodes' views.
  package func outage(afterHandoverTo others: [ServiceView]) -> String? {
    let databases = others.filter { $0.name == name && $0.role != .witness }
    // Without a healthy replica, a drain hands over to the first one that recovers.
    let faults = (databases.contains(where: \.isFit) ? databases.filter(\.isFit) : databases).map(\.siteFault)
    let own = siteFault?.nameCount ?? 0
    guard phase != .following, faults.allSatisfy({ $0?.nameCount ?? 0 > own }), case let fault?? = faults.first else {
      return nil
    }
    return "the DNS names that follow service \(name) would go to an unhealthy site: \(fault.cause)"
  }

  /// The reason why a drain of the reporting node must still wait. `isSomewhere` tells whether any node is in a phase.
  package func obstacle(toDrainOf node: NodeName, isSomewhere: (Phase) -> Bool) -> String? {
    if isStoppingUnits == true { return "its units are stopping" }
    if phase != .following { return isPaused ? "paused (run afloat resume \(name))" : "still the leader" }
    if leader == node || hasHandedOver == true || isSomewhere(.promoting), !isSomewhere(.leading) {
      return "no other node leads it yet"
    }
    return cachedNameSeconds.map { "cached DNS answers may send clients here for another \($0) s" }
  }

  /// A restart or a new copy is under way. `hook` holds a hook's name with its arguments.
  package var runsCommand: Bool { ["restart", "rebuild"].contains(hook?.prefix { $0 != " " }) }
}
