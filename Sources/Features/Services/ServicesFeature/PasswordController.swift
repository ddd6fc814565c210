// Has the leader of each PostgreSQL service replace a password that is older than the cluster's key, or that a former member knows.
// No command starts this, so it also follows a change by hand, and the next leader finishes it after a failover.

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
    let holders: Set<IPAddress> = Set(plan.cluster.members.flatMap { $0.role == .voter ? [$0.address] : $0.addresses })
    return names.map { ($0, DatabaseAccess(service: $0, views, databases: databases, holderCount: holders.count)) }
  }

  private var acceptedKeys: [NodeName: [UInt32]?] {
    let reports: [NodeName: NodeReport] = freshReports
    return Dictionary(
      uniqueKeysWithValues: plan.cluster.members.filter { $0.role != .observer }.map {
        ($0.name, reports[$0.name]?.keyIDs)
      })
  }

  static func drawPassword(keyID: UInt32, serial: UInt32 = 0) -> String {
    var generator: SystemRandomNumberGenerator = SystemRandomNumberGenerator()
    return RolePassword.draw(keyID: keyID, serial: serial, using: &generator)
  }

  func step(_ step: inout ClusterStep) {
    let led: [String] = (step.report.services ?? []).filter { $0.role == .leader && $0.database != nil }.map(\.name)
    guard !led.isEmpty else { return }
    for (name, access) in services where led.contains(name) {
      for (keyID, serial) in access.duePasswords(key: plan.keyID, keys: acceptedKeys) {
        coordinator.services.replaceSecret(of: name, by: Self.drawPassword(keyID: keyID, serial: serial))
      }
    }
  }

  func contribute(to sources: inout APISources) {
    for (name, access) in services {
      if access.isExposedInPause {
        sources.warn(
          .serviceWarning, .service(name),
          "service \(name): a former member knows the password of the role afloat (to replace it, run afloat resume \(name))"
        )
      }
      guard plan.cluster.keys.count == 1, access.isOutdated(key: plan.keyID) else { continue }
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
