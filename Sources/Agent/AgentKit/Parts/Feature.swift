// A feature is a module that the agent runs without knowing it. `afloat` hands the agent one ordered list of them.

package import APIModel
package import Control
package import Kernel
package import Logging
package import Primitives
package import Settings

package protocol Feature: Sendable {
  /// Makes the feature's parts once the listening sockets are open. The children have not started yet.
  typealias Builder = (FeatureContext) async throws -> [any AgentPart]

  /// Comes before the configuration file is read, and undoes a change of it that was cut short.
  static func repair(file: String, stateDirectory: String)

  /// Reads the feature's files, and may change the plan. An error prevents the start.
  static func prepare(_ start: inout PlannedStart) throws -> Builder

  /// Judges a configuration file before anything runs.
  static func review(_ file: inout FileReview) throws

  /// The name of a node that has joined a zone, and so needs no configuration file.
  static func storedName(in stateDirectory: String) -> NodeName?

  /// The feature's children are the agent's own program under another name or a hidden command. Exits if this process is one.
  static func runIfChild(_ arguments: [String])
}

extension Feature {
  package static func repair(file: String, stateDirectory: String) {}
  package static func review(_ file: inout FileReview) throws {}
  package static func storedName(in stateDirectory: String) -> NodeName? { nil }
  package static func runIfChild(_ arguments: [String]) {}
}

/// A feature behind `afloat join`, which needs no running agent.
package protocol JoiningFeature: Feature {
  /// Stores the keys, and returns the name of the cluster. Nil if the invitation is of another kind.
  static func join(_ order: JoinOrder) throws -> String?
}

package struct PlannedStart {
  package let loaded: LoadedConfiguration
  package let path: String
  package let stateDirectory: String
  package let inherited: InheritedSockets
  /// The file's configuration with its warnings. Its pools are those of `plan`.
  package var configuration: Configuration
  package var plan: SupervisorPlan

  package init(
    _ loaded: LoadedConfiguration, path: String, stateDirectory: String, inherited: InheritedSockets,
    configuration: Configuration, plan: SupervisorPlan
  ) {
    self.loaded = loaded
    self.path = path
    self.stateDirectory = stateDirectory
    self.inherited = inherited
    self.configuration = configuration
    self.plan = plan
  }
}

package struct FileReview {
  package enum Purpose: Sendable {
    /// `afloat agent --check`, which must not touch the state directory. Errors are thrown.
    case check
    /// The choice between an edited file and the last accepted one. `errors` speak against the edited file.
    case fallback
    /// Only `pools` is asked for.
    case pools
  }

  package let purpose: Purpose
  package let loaded: LoadedConfiguration
  package let elector: ElectorConfiguration?
  package let path: String
  package let stateDirectory: String
  /// With the servers that they would get at the start.
  package var pools: [PoolConfiguration]
  package var errors: [String] = []
  package var warnings: [String] = []

  package init(
    for purpose: Purpose, _ loaded: LoadedConfiguration, node: NodeName, path: String, stateDirectory: String
  ) {
    self.purpose = purpose
    self.loaded = loaded
    self.path = path
    self.stateDirectory = stateDirectory
    elector = loaded.configuration.elector(node: node, keys: loaded.keys)
    pools = loaded.configuration.pools
  }
}

/// The core of the agent, as far as it exists before the features do.
package struct FeatureContext: Sendable {
  /// The plan of the start.
  package let plan: SupervisorPlan
  package let stateDirectory: String
  package let runDirectory: String
  package let board: ConfigurationBoard
  package let controls: any ChildControls
  package let events: EventLog
  package let logger: Logger
  /// Nil on a node that is no member of a cluster.
  package let cluster: Cluster?
  /// Replaces the certificates of the API's listener, by identifier.
  package let serveAPI: @Sendable ([String: ServedCertificate]) -> Void

  package init(
    plan: SupervisorPlan, stateDirectory: String, runDirectory: String, board: ConfigurationBoard,
    controls: any ChildControls, events: EventLog, logger: Logger, cluster: Cluster?,
    serveAPI: @escaping @Sendable ([String: ServedCertificate]) -> Void
  ) {
    self.plan = plan
    self.stateDirectory = stateDirectory
    self.runDirectory = runDirectory
    self.board = board
    self.controls = controls
    self.events = events
    self.logger = logger
    self.cluster = cluster
    self.serveAPI = serveAPI
  }
}
