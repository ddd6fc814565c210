// The ports to the zone: its register and rolling runs on a core member, and the membership on a server. All throw `Refusal`.

package import APIModel
internal import Control

package struct ZoneFilter: Sendable {
  package var label: String?
  package var state: APIZoneServer.State?
  package var oldKey = false
  package var nameStart = ""
  package var after = ""
  package var limit = APIZonePage.defaultLimit
}

package protocol ZoneRequests: Sendable {
  /// Nil while the zone has no servers.
  func summary() async -> APIZoneSummary?
  func page(_ filter: ZoneFilter) async -> APIZonePage
  func invite(_ request: APIInviteRequest) async throws -> APIInviteAnswer
  func label(_ order: APIZoneOrder) async throws -> APIZoneAnswer
  func forget(_ order: APIZoneOrder) async throws -> APIZoneAnswer
}

package protocol RollingRequests: Sendable {
  var warning: String? { get async }
  func unfinished() async -> APIRolling?
  func show(after cursor: Int64?) async throws -> APIRolling
  func start(_ request: APIRollingRequest) async throws -> APIRolling
  func resume(_ order: APIRollingOrder) async throws -> APIRolling
  func cancel(_ order: APIRollingOrder, isRoot: Bool) async throws -> APIRolling
}

package protocol MembershipRequests: Sendable {
  /// Nil while this node is in no zone.
  var shown: APIMembership? { get async }
  /// Takes up the key that `afloat join` has stored.
  func begin() async
  func look() async throws -> APIMembership
  func leave(_ request: APILeaveRequest) async throws -> APIZoneAnswer
}
