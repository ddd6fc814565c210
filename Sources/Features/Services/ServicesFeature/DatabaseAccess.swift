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

  package init(service: String, _ views: ServiceViews, databases: [NodeName]) {
    (self.service, self.views, self.databases) = (service, views, databases)
  }

  /// Before its first term, a service has no role.
  package var hasRole: Bool { views.term(of: service) != nil }

  /// The leader may draw a new password once this is empty.
  /// - Parameter keys: by voter, the IDs of the cluster's keys that it accepts. A holder of another key could read the record.
  package func obstacles(toKey key: UInt32, keys: [NodeName: [UInt32]?]) -> [AccessObstacle] {
    let ofKeys: [AccessObstacle] = keys.sorted { $0.key < $1.key }.compactMap { node, accepted in
      if accepted == [key] { return nil }
      return AccessObstacle(accepted == nil ? "\(node) is unreachable" : "\(node) accepts another key")
    }
    guard ofKeys.isEmpty else { return ofKeys }
    let vacancy: [AccessObstacle] = views.primary(of: service) == nil ? [AccessObstacle("it has no leader")] : []
    return pause ?? vacancy + databases.compactMap { silence(of: $0) ?? missingStream(of: $0) }
  }

  /// Empty once every database has a password that was drawn under this key, and has ended the sessions of other machines.
  package func oldPasswords(key: UInt32, keys: [NodeName: [UInt32]?]) -> [AccessObstacle] {
    let lacking: [NodeName] = databases.filter { node in
      guard let access = views[node, service]?.database?.access else { return true }
      return access.passwordKey != key || !access.hasPassword || access.admittedMembers == nil
    }
    guard hasRole, !lacking.isEmpty else { return [] }
    let obstacles: [AccessObstacle] = obstacles(toKey: key, keys: keys)
    guard obstacles.isEmpty else { return obstacles }
    return lacking.map { node in
      let hasPassword: Bool =
        views[node, service]?.database.map { $0.access.passwordKey == key && $0.access.hasPassword } ?? false
      return AccessObstacle(
        hasPassword
          ? "\(node) has not loaded pg_hba.conf or ended the old sessions yet"
          : "\(node) has not applied the new password yet")
    }
  }

  /// Some database is known to have a password from before this key.
  package func isOutdated(key: UInt32) -> Bool {
    databases.contains { views[$0, service]?.database?.access.passwordKey ?? key != key }
  }

  /// Empty once no database admits more than the present members. A stopped one gets its rules before it starts.
  package var openDatabases: [AccessObstacle] {
    let open: [NodeName] = databases.filter { node in
      guard let view = views[node, service] else { return true }
      return [.leader, .follower].contains(view.role) && view.database?.access.admittedMembers != databases.count
    }
    guard hasRole, !open.isEmpty else { return [] }
    return pause ?? open.map { silence(of: $0) ?? AccessObstacle("\($0) has not confirmed the change") }
  }

  private var pause: [AccessObstacle]? {
    databases.contains { views[$0, service]?.isPaused == true }
      ? [AccessObstacle("the service is paused", needsOperator: true)] : nil
  }

  /// A rewind or a copy logs in again and again with the password that it began with.
  private func missingStream(of node: NodeName) -> AccessObstacle? {
    guard let view = views[node, service], node != views.primary(of: service), !view.isStreaming else { return nil }
    return AccessObstacle("\(node) is not streaming")
  }

  /// The reason why a member says nothing about the role.
  private func silence(of node: NodeName) -> AccessObstacle? {
    guard let view = views[node, service] else { return AccessObstacle("\(node) is unreachable") }
    return view.database == nil ? AccessObstacle("the database on \(node) is not ready") : nil
  }
}
