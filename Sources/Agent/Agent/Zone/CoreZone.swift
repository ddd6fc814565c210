// The API's port to the zone on a core member.

internal import API
internal import APIModel
internal import Control
internal import Zone

struct CoreZone: ZoneRequests {
  let core: ClusterRequests

  func summary() async -> APIZoneSummary? { core.zone.register.count > 0 ? await core.zoneView().summary : nil }
  func page(_ filter: ZoneFilter) async -> APIZonePage { await core.zoneView().page(filter) }
  func invite(_ request: APIInviteRequest) async throws -> APIInviteAnswer { try await core.invite(request) }
  func label(_ order: APIZoneOrder) async throws -> APIZoneAnswer { try await core.label(order) }
  func forget(_ order: APIZoneOrder) async throws -> APIZoneAnswer { try await core.forget(order) }
}
