// One node's responses to Patroni's health checks, as a pure function of the nodes' reports.

internal import APIModel
package import AgentKit
internal import Control
package import Primitives

package struct NodeHealth {
  /// Patroni's default for `/readiness`, which is that of its `maximum_lag_on_failover`.
  private static let usualReadyLag: UInt64 = 1 << 20

  private let node: NodeName
  private let service: String
  private let views: ServiceViews
  /// The node is drained or about to be promoted, so it takes no new readers.
  package var refusesReaders: Bool = false
  package var site: String?
  package var mayLead: Bool = true

  package init(of node: NodeName, in service: String, _ views: ServiceViews) {
    (self.node, self.service, self.views) = (node, service, views)
  }

  package func response(to target: String) -> PlainResponse {
    guard let query: HealthQuery = HealthQuery(target) else {
      return PlainResponse(
        404,
        "The paths are /primary, /replica, /read-only, /sync, /async, /quorum, /read-only-sync, /read-only-quorum, "
          + "/health, /liveness and /readiness.\n")
    }
    let state: String = isRunning ? "running" : "stopped"
    let role: String = leads ? "primary" : view?.role == .follower ? "replica" : "unknown"
    return PlainResponse(
      passes(query) ? 200 : 503, "{\"state\": \"\(state)\", \"role\": \"\(role)\"}\n", contentType: "application/json")
  }

  private var view: ServiceView? { views[node, service] }
  private var leads: Bool { views.leader(of: service) == node }
  private var isRunning: Bool { view?.role == .leader || view?.role == .follower }

  /// Like Patroni, a node has `nofailover` and `nosync` only while they are true.
  private var tags: [String: String] {
    var tags: [String: String] = mayLead ? [:] : ["nofailover": "true", "nosync": "true"]
    tags["site"] = site
    return tags
  }

  /// Only the leader's report counts, because a replica that is cut off keeps an outdated list.
  private var confirmsCommits: Bool {
    guard let leader: ServiceView = views.leader(of: service).flatMap({ views[$0, service] }) else { return false }
    return leader.acknowledgements > 0 && leader.copies.contains(node) && leader.connected?[node.text] != nil
  }

  private func passes(_ query: HealthQuery) -> Bool {
    let hasTags: Bool = query.matches(tags: tags)
    return switch query.check {
    case .leader: leads
    case .standbyLeader: false
    case .replica: hasTags && takesReads(query)
    case .readOnly: hasTags && (leads || takesReads(query))
    case .synchronous: hasTags && takesReads(query) && confirmsCommits
    case .readOnlySynchronous: hasTags && (leads || takesReads(query) && confirmsCommits)
    case .asynchronous: hasTags && takesReads(query) && !confirmsCommits
    case .health: hasTags && isRunning
    case .liveness: true
    case .readiness: leads || keepsUp(query)
    }
  }

  private func takesReads(_ query: HealthQuery) -> Bool {
    let state: String? = view?.isStreaming == true ? "streaming" : nil
    return !refusesReaders && !query.hasUnreadableLag
      && (query.replicationState == nil || query.replicationState == state)
      && views.isReplica(node, as: ServiceServers(service: service, role: .replica, maxLag: query.maxLag))
  }

  private func keepsUp(_ query: HealthQuery) -> Bool {
    guard let view, view.role == .follower, view.isStreaming, views.leader(of: service) != nil, !query.hasUnreadableLag,
      let unreceived: UInt64 = views.unreceivedBytes(of: node, in: service)
    else { return false }
    return unreceived + (query.ignoresReplay ? 0 : view.unreplayed ?? 0) <= query.maxLag ?? Self.usualReadyLag
  }
}
