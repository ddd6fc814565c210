// The conclusions about the role that replicates: whether its password may be replaced, and whether former members are shut out.

internal import APIModel
package import AgentKit
internal import Control
package import Primitives
internal import Services

package struct DatabaseAccess: Sendable {
  private let service: String
  private let views: ServiceViews
  private let databases: [NodeName]
  private let holderCount: Int

  /// - Parameter holderCount: the addresses of the databases, and all addresses of the other members.
  package init(service: String, _ views: ServiceViews, databases: [NodeName], holderCount: Int) {
    (self.service, self.views, self.databases, self.holderCount) = (service, views, databases, holderCount)
  }

  /// Before its first term, a service has no role.
  package var hasRole: Bool { views.term(of: service) != nil }

  /// The beginnings of the passwords that the leader is offered. It takes the one that succeeds its own.
  package func duePasswords(key: UInt32, keys: [NodeName: [UInt32]?]) -> [(keyID: UInt32, serial: UInt32)] {
    guard pause == nil, let own: DatabaseDetails.Access = views.primary(of: service).flatMap(access) else { return [] }
    if own.passwordKey != key, obstacles(toKey: key, keys: keys).isEmpty { return [(key, 0)] }
    return Set(databases.compactMap { access(on: $0)?.exposedSerial }).sorted().map { (own.passwordKey ?? 0, $0 &+ 1) }
  }

  /// The leader may draw a password under this key once this is empty.
  /// - Parameter keys: by voter, the IDs of the cluster's keys that it accepts. A holder of another key could read the record.
  package func obstacles(toKey key: UInt32, keys: [NodeName: [UInt32]?]) -> [AccessObstacle] {
    let ofKeys: [AccessObstacle] = keys.sorted { $0.key < $1.key }.compactMap { node, accepted in
      if accepted == [key] { return nil }
      return AccessObstacle(accepted == nil ? "\(node) is unreachable" : "\(node) accepts another key")
    }
    guard ofKeys.isEmpty else { return ofKeys }
    return pause ?? vacancy
  }

  /// Empty once no database admits a password from before this key, and each has ended the sessions of other machines.
  package func oldPasswords(key: UInt32, keys: [NodeName: [UInt32]?]) -> [AccessObstacle] {
    let lacking: [NodeName] = databases.filter { node in
      guard let access: DatabaseDetails.Access = access(on: node) else { return true }
      return access.passwordKey != key || access.admitsOldPassword || access.admittedMembers == nil
    }
    guard hasRole, !lacking.isEmpty else { return [] }
    let obstacles: [AccessObstacle] = obstacles(toKey: key, keys: keys)
    guard obstacles.isEmpty else { return obstacles }
    return lacking.map { node in
      let hasPassword: Bool = access(on: node).map { $0.passwordKey == key && $0.hasPassword } ?? false
      return silence(of: node)
        ?? AccessObstacle(
          hasPassword
            ? "\(node) has not loaded pg_hba.conf or ended the old sessions yet"
            : "\(node) has not applied the new password yet")
    }
  }

  /// A former member knows the password, and the pause holds its replacement back.
  package var isExposedInPause: Bool { pause != nil && databases.contains { access(on: $0)?.exposedSerial != nil } }

  /// Some database is known to have a password from before this key.
  package func isOutdated(key: UInt32) -> Bool {
    databases.contains { access(on: $0)?.passwordKey ?? key != key }
  }

  /// Empty once no database admits a former member, or the password that it knew. A stopped one gets its rules before it starts.
  package var openDatabases: [AccessObstacle] {
    let leader: NodeName? = views.primary(of: service)
    let open: [AccessObstacle] = databases.compactMap { node in
      if let role = views[node, service]?.role, ![.leader, .follower].contains(role) { return nil }
      guard let access: DatabaseDetails.Access = access(on: node) else { return silence(of: node) }
      if access.admittedMembers != databases.count { return AccessObstacle("\(node) has not confirmed the change") }
      // Only the leader must vouch for the password, because the others get theirs from it.
      let hasFormerHolder: Bool = access.holderCount.map { $0 > holderCount } ?? (node == leader)
      return hasFormerHolder || access.admitsOldPassword
        ? AccessObstacle("\(node) still admits the old password of the role afloat") : nil
    }
    guard hasRole, !open.isEmpty else { return [] }
    return pause ?? vacancy + open
  }

  private func access(on node: NodeName) -> DatabaseDetails.Access? { views[node, service]?.database?.access }

  private var vacancy: [AccessObstacle] {
    views.primary(of: service) == nil ? [AccessObstacle("it has no leader")] : []
  }

  private var pause: [AccessObstacle]? {
    databases.contains { views[$0, service]?.isPaused == true }
      ? [AccessObstacle("the service is paused", needsOperator: true)] : nil
  }

  /// The reason why a member says nothing about the role.
  private func silence(of node: NodeName) -> AccessObstacle? {
    guard let view = views[node, service] else { return AccessObstacle("\(node) is unreachable") }
    return view.database == nil ? AccessObstacle("the database on \(node) is not ready") : nil
  }
}

extension DatabaseDetails.Access {
  fileprivate var admitsOldPassword: Bool { !hasPassword && rejectsRole != true }
}
