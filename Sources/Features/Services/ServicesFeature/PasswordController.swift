// Has the leader of each PostgreSQL service replace a password that is older than the cluster's key. No command starts this, so
// it also follows a rotation by hand, and the next leader finishes it after a failover.

internal import APIModel
internal import AgentKit
internal import Control
internal import Cryptography
internal import Primitives
internal import Services

struct PasswordController: AgentPart, DatabaseAccessControl, ClusterReading {
  let coordinator: ServiceCoordinator

  var cluster: Cluster { coordinator.cluster }

  private var services: [(name: String, access: DatabaseAccess)] {
    let names: [String] = plan.services.filter { $0.kind == .postgresql }.map(\.name)
    guard !names.isEmpty else { return [] }
    let views: ServiceViews = coordinator.views
    let databases: [NodeName] = plan.cluster.members.filter { $0.role == .voter }.map(\.name).sorted()
    return names.map { ($0, DatabaseAccess(service: $0, views, databases: databases)) }
  }

  private var acceptedKeys: [NodeName: [UInt32]?] {
    let reports: [NodeName: NodeReport] = freshReports
    return Dictionary(
      uniqueKeysWithValues: plan.cluster.members.filter { $0.role != .observer }.map {
        ($0.name, reports[$0.name]?.keyIDs)
      })
  }

  static func drawPassword(keyID: UInt32) -> String {
    var generator: SystemRandomNumberGenerator = SystemRandomNumberGenerator()
    return RolePassword.draw(keyID: keyID, using: &generator)
  }

  func step(_ step: inout ClusterStep) {
    for view in step.report.services ?? [] where view.role == .leader {
      guard let own = view.database?.access, case let key = plan.keyID, own.passwordKey != key,
        services.first(where: { $0.name == view.name })?.access.obstacles(toKey: key, keys: acceptedKeys).isEmpty
          == true
      else { continue }
      coordinator.services.replaceSecret(of: view.name, by: Self.drawPassword(keyID: key))
    }
  }

  func contribute(to sources: inout APISources) {
    guard plan.cluster.keys.count == 1 else { return }
    for (name, access) in services where access.isOutdated(key: plan.keyID) {
      let causes: [String] = access.oldPasswords(key: plan.keyID, keys: acceptedKeys).map(\.cause)
      sources.warn(
        .serviceWarning, .service(name),
        "service \(name): the role afloat still has its password from before the key rotation (\(causes.shortList))")
    }
  }

  // MARK: DatabaseAccessControl

  var oldPasswords: [String: [AccessObstacle]] {
    byService { $0.oldPasswords(key: plan.keyID, keys: acceptedKeys) }
  }

  var openDatabases: [String: [AccessObstacle]] { byService(\.openDatabases) }

  private func byService(_ obstacles: (DatabaseAccess) -> [AccessObstacle]) -> [String: [AccessObstacle]] {
    Dictionary(uniqueKeysWithValues: services.filter(\.access.hasRole).map { ($0.name, obstacles($0.access)) })
  }
}

extension ClusterPlan {
  /// Of the cluster's first key, as heartbeats name it.
  var keyID: UInt32 { cluster.keys.isEmpty ? 0 : HeartbeatAuthenticator(clusterKeys: cluster.keys).signingKeyID }
}
