// The port to the cluster: intents, drains, and the reports of other agents.

package import APIModel
package import Control
package import Primitives

/// What operators ask of the whole cluster. Everything here returns only once it is recorded, and throws `Refusal`
/// otherwise.
package protocol OperatorRequests: Sendable {
  func drains() async -> [APIDrain]
  /// The drain's answer, with 202 when recorded or 200 for a check.
  func drain(_ request: APIDrainRequest) async throws -> APIDrainAnswer
  func undrain(_ request: APIUndrainRequest) async throws -> APIUndrainAnswer
  func setServer(_ request: APIServerRequest) async throws -> APIServerAnswer
  /// `change` nil: back to what the configuration says.
  func switchRoute(_ route: String, to change: RouteSwitch?, by: String?) async throws -> APISwitchAnswer
  /// All that are kept, in force or not.
  func switches() async -> [RouteSwitch]
  /// What was asked of single servers, of those that no pool has (any more) too.
  func serverOrders() async -> [ServerOrder]
  /// Has `holder`, another node, carry out a move of a VIP that it holds.
  func forwardMove(_ request: APIMoveRequest, to holder: NodeName) async throws -> APIMoveAnswer
  /// What `status` should warn of ("not connected to n2").
  func warnings() async -> [String]
  /// Whether another node's agent has said lately that its elector runs.
  func electorsRunElsewhere() async -> Bool
  /// VIPs that several members hold.
  func disputes() async -> [Dispute]
  func networkFaults() async -> NetworkFaults
  /// Asks every other member, and names those that give no answer.
  func activityOfOthers() async -> (nodes: [NodeActivity], missing: [String])
  /// VIPs that have other addresses in the files of other members.
  func addressDifferences() async -> [AddressDifference]
  /// How far the clocks of other nodes are ahead of this node's, where that is known.
  func clocksAhead() async -> [NodeName: TimeSpan]
  /// The nodes' reports on their part in the services.
  func serviceViews() async -> ServiceViews
  /// Nodes that the configuration has dropped, and whose votes still count.
  func formerVoters() async -> [NodeName]
  /// Has the leader of a service hand it to another node, and waits for that.
  func moveService(_ request: APIMoveRequest) async throws -> APIMoveAnswer
  /// Has nothing of a service started, stopped or promoted, or ends that.
  func pauseService(_ request: APIPauseRequest, isPaused: Bool) async throws -> APIPauseAnswer
  /// Has one member restart its database, or make its replica anew. Does not wait for the end.
  func commandMember(_ request: APIServiceCommand) async throws
  /// On the first start of a service: `from` is the node whose data counts. Returns the members that were not reached.
  func chooseCopy(_ request: APIPauseRequest) async throws -> [String]
}

extension OperatorRequests {
  /// Of a node that has no cluster.
  package func disputes() async -> [Dispute] { [] }
  package func networkFaults() async -> NetworkFaults { NetworkFaults() }
  package func activityOfOthers() async -> (nodes: [NodeActivity], missing: [String]) { ([], []) }
  package func addressDifferences() async -> [AddressDifference] { [] }
  package func clocksAhead() async -> [NodeName: TimeSpan] { [:] }
  package func serviceViews() async -> ServiceViews { ServiceViews() }
  package func formerVoters() async -> [NodeName] { [] }
  package func moveService(_ request: APIMoveRequest) async throws -> APIMoveAnswer { throw Refusal.noServices }
  package func pauseService(_ request: APIPauseRequest, isPaused: Bool) async throws -> APIPauseAnswer {
    throw Refusal.noServices
  }
  package func commandMember(_ request: APIServiceCommand) async throws { throw Refusal.noServices }
  package func chooseCopy(_ request: APIPauseRequest) async throws -> [String] { throw Refusal.noServices }
}

extension Refusal {
  fileprivate static var noServices: Refusal {
    Refusal(409, "this node has no cluster, so it has no services (add cluster: and services: to its configuration)")
  }
}
