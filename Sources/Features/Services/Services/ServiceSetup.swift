// A service's configuration, and the faults that tests plant into it.

package import Primitives

package struct ServiceSetup: Hashable, Sendable {
  package var voters: VoterLists
  /// Nodes with a copy of the data. Voters without one are witnesses.
  package var databases: [NodeName]
  /// How many copies besides the leader's have each write before it is acknowledged.
  package var synchronous: Int
  /// Databases that never lead, and therefore never count as synchronous replicas.
  package var neverLeading: Set<NodeName> = []
  /// The leader never drops its last synchronous replica by itself, so commits wait for that replica.
  package var keepsReplica: Bool = false
  /// `strict: yes`: a leader without a synchronous replica admits no client, even at the first start or after an accepted loss.
  package var isStrict = false
  /// A database that somebody restarted as a leader gets a new term, because its disk may be an older one.
  package var marksEachStart = false
  /// `failover: automatic`. Otherwise only the registered leader leads by itself.
  package var isAutomatic = true
  package var spansSites = false
  /// Manual failover across sites: only a move or a drain begins a handover.
  var isPinned: Bool { spansSites && !isAutomatic }
  /// The databases from the most preferred one down; empty where the order does not matter.
  package var order: [NodeName] = []
  /// A leader hands over to a node before it in `order` that has been ready for so long. Nil: never.
  package var failback: TimeSpan?
  /// The nodes hold no copies of data, so nothing but the lease protects what the service touches: any node may lead, and the
  /// service ends with the lease.
  package var stopsWithLease = false
  /// Of such a service: it has ended so long after the lease, at the latest. A new leader waits for that, unless the earlier one
  /// says that it has ended.
  package var endsWithin = TimeSpan.seconds(6)
  /// Of such a service: in a planned handover, `demote` takes as long as the service needs, while the lease lasts.
  package var waitsForStop = false
  /// Drawn by this node. It counts if no record has one yet.
  package var secret = ""
  /// Names this start of the machine.
  package var boot: String?
  /// Time between looks at a database.
  package var every = TimeSpan.seconds(1)
  /// Until a message or a hook is repeated, and between looks while a gate waits to be opened.
  package var retry = TimeSpan.milliseconds(20)
  /// How long a copy may be away before it does not count any more, and a candidate without an answer keeps the lease.
  package var patience = TimeSpan.seconds(5)
  /// A candidate waits so long for a database whose hooks are still running.
  package var reportTimeout: TimeSpan = .seconds(45)
  /// A primary that regains its lease within this time keeps its sessions. After that it is demoted.
  package var gracePeriod: TimeSpan = .seconds(2)
  /// The same after an agent's start or a pause, when the lease takes longer to win.
  package var startGracePeriod: TimeSpan = .seconds(10)
  /// How long a restarted leader waits for the positions of replicas whose agents respond.
  package var comparisonTimeout = TimeSpan.seconds(30)
  /// An operator's choice or command expires after this time.
  package var choiceLifetime: TimeSpan = .seconds(60)

  package init(voters: VoterLists, databases: [NodeName], synchronous: Int? = nil) {
    self.voters = voters
    self.databases = databases
    self.synchronous = min(synchronous ?? databases.count / 2, max(0, databases.count - 1))
  }

  /// Everybody that keeps something of the service.
  var nodes: [NodeName] { Set(voters.old + voters.new + databases).sorted() }
}

/// Known faults, planted by tests to prove that they would be found. Empty everywhere else.
package struct ServiceFaults: OptionSet, Sendable {
  package let rawValue: Int
  package init(rawValue: Int) { self.rawValue = rawValue }

  /// Compares bare positions instead of the registered history.
  package static let comparesPositions = ServiceFaults(rawValue: 1 << 0)
  /// Hears one copy fewer than it needs.
  package static let hearsTooFew = ServiceFaults(rawValue: 1 << 1)
  /// Goes on with its term although another leader was registered meanwhile.
  package static let resumesDeposed = ServiceFaults(rawValue: 1 << 2)
  /// Opens the gate before the copies have all that the leader had at its promotion.
  package static let opensEarly = ServiceFaults(rawValue: 1 << 3)
  /// Opens the gate before the record is chosen.
  package static let opensUnregistered = ServiceFaults(rawValue: 1 << 4)
  /// A copy tells its position while it still replicates with the earlier leader.
  package static let readsBeforeFence = ServiceFaults(rawValue: 1 << 5)
  /// Registers other copies before they have all that the leader has.
  package static let countsUnfinishedCopies = ServiceFaults(rawValue: 1 << 6)
  /// Commits by the new rule alone before it is chosen.
  package static let relaxesEarly = ServiceFaults(rawValue: 1 << 7)
  /// Starts a service that ends with its lease although it may still run on another node.
  package static let startsBeside = ServiceFaults(rawValue: 1 << 8)
  /// Starts such a service before the record names this node, so that the next leader does not know where it may run.
  package static let startsUnregistered = ServiceFaults(rawValue: 1 << 9)
  /// Lets a candidate lead from below the stored watermark.
  package static let ignoresWatermark = ServiceFaults(rawValue: 1 << 10)
  /// Lets a restarted leader lead without comparing itself with its replicas.
  package static let skipsComparison = ServiceFaults(rawValue: 1 << 11)
  /// Rebuilds a replica that has writes which the leader lost.
  package static let overwritesNewer = ServiceFaults(rawValue: 1 << 12)
  /// Ends the pause before the node of `resume --from` leads.
  package static let endsPauseEarly: ServiceFaults = ServiceFaults(rawValue: 1 << 13)
  /// Promotes a node that has missed a pause.
  package static let ignoresPausedVoters: ServiceFaults = ServiceFaults(rawValue: 1 << 14)
  /// Lets a leader lead again after a reboot, although none of its synchronous replicas has agreed.
  package static let trustsRebootedLeader: ServiceFaults = ServiceFaults(rawValue: 1 << 24)
  /// Elects by a record from before `afloat recover`.
  package static let trustsRecoveredRecord: ServiceFaults = ServiceFaults(rawValue: 1 << 25)
  /// Leaves a primary running without its lease.
  package static let outlivesLease: ServiceFaults = ServiceFaults(rawValue: 1 << 15)
  /// Drops the fence of a removed service at once.
  package static let endsAlone: ServiceFaults = ServiceFaults(rawValue: 1 << 16)
  /// Votes for a new leader after removing the service.
  package static let votesAfterRemoval: ServiceFaults = ServiceFaults(rawValue: 1 << 17)
  /// Drops the fence of a former leader that has not heard of its successor.
  package static let endsDeposed: ServiceFaults = ServiceFaults(rawValue: 1 << 18)
  /// Starts a new service without data before every member has reported.
  package static let startsUnasked: ServiceFaults = ServiceFaults(rawValue: 1 << 19)

  package static let all: [(name: String, fault: ServiceFaults)] = [
    ("compares-positions", .comparesPositions), ("hears-too-few", .hearsTooFew), ("resumes-deposed", .resumesDeposed),
    ("opens-early", .opensEarly), ("opens-unregistered", .opensUnregistered), ("reads-before-fence", .readsBeforeFence),
    ("counts-unfinished-copies", .countsUnfinishedCopies), ("relaxes-early", .relaxesEarly),
    ("starts-beside", .startsBeside),
    ("starts-unregistered", .startsUnregistered), ("skips-comparison", .skipsComparison),
    ("overwrites-newer", .overwritesNewer), ("ends-pause-early", .endsPauseEarly),
    ("ignores-paused-voters", .ignoresPausedVoters),
    ("outlives-lease", .outlivesLease), ("ends-alone", .endsAlone), ("votes-after-removal", .votesAfterRemoval),
    ("ends-deposed", .endsDeposed), ("starts-unasked", .startsUnasked),
    ("trusts-restored-disks", [.ignoresWatermark, .skipsComparison, .overwritesNewer]),
    ("trusts-rebooted-leader", .trustsRebootedLeader), ("trusts-recovered-record", .trustsRecoveredRecord),
  ]
}
