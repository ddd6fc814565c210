// The conditions for a new password, and for the claim that a rotation or a removal is done.

import APIModel
import AgentKit
import Control
import Primitives
import ServicesFeature
import Testing

@Suite struct `The access to a database` {
  private let nodes = (1...3).map { NodeName("n\($0)")! }
  private var keys: [NodeName: [UInt32]?] { Dictionary(uniqueKeysWithValues: nodes.map { ($0, [7]) }) }

  /// n1 leads, n3 is a witness, and `change` edits the report of n2.
  private func access(key: UInt32? = 7, _ change: (inout ServiceView) -> Void = { _ in }) -> DatabaseAccess {
    var details = DatabaseDetails()
    details.access = .init(hasPassword: true, passwordKey: key)
    (details.access.admittedMembers, details.access.holderCount) = (2, 3)
    var leader = ServiceView(name: "db", phase: .leading, role: .leader, term: "1.n1")
    var replica = ServiceView(name: "db", role: .follower, term: "1.n1", isStreaming: true)
    (leader.database, replica.database) = (details, details)
    change(&replica)
    let views = ServiceViews([nodes[0]: [leader], nodes[1]: [replica]])
    return DatabaseAccess(service: "db", views, databases: Array(nodes.prefix(2)), holderCount: 3)
  }

  @Test func `gets a new password only when no voter accepts the old key`() {
    #expect(access(key: 6).obstacles(toKey: 7, keys: keys).isEmpty)
    for (accepted, cause) in [([7, 6], "n3 accepts another key"), (nil, "n3 is unreachable")] as [([UInt32]?, String)] {
      let others = keys.merging([nodes[2]: accepted]) { $1 }
      #expect(access(key: 6).obstacles(toKey: 7, keys: others).map(\.cause) == [cause])
    }
  }

  @Test func `gets a new password at once, also while a replica is not streaming`() {
    #expect(access(key: 6) { $0.isStreaming = false }.duePasswords(key: 7, keys: keys).elementsEqual([(7, 0)], by: ==))
    #expect(access().duePasswords(key: 7, keys: keys).isEmpty)
  }

  @Test func `gets a new password after a removal, also while a rotation is unfinished`() {
    let exposed = access(key: 6) { $0.database?.access.exposedSerial = 4 }
    #expect(exposed.duePasswords(key: 7, keys: keys.merging([nodes[2]: nil]) { $1 }).elementsEqual([(6, 5)], by: ==))
    let paused = access {
      $0.database?.access.exposedSerial = 4
      $0.isPaused = true
    }
    #expect(paused.duePasswords(key: 7, keys: keys).isEmpty && paused.isExposedInPause && !exposed.isExposedInPause)
  }

  @Test func `is closed on a delayed replica that rejects the role`() {
    let delayed = access {
      $0.database?.access.hasPassword = false
      $0.database?.access.rejectsRole = true
    }
    #expect(delayed.oldPasswords(key: 7, keys: keys).isEmpty && delayed.openDatabases.isEmpty)
  }

  @Test func `counts as rotated only when every database has the password`() {
    #expect(access().oldPasswords(key: 7, keys: keys).isEmpty && access(key: 6).isOutdated(key: 7))
    #expect(access(key: 6).oldPasswords(key: 7, keys: keys).count == 2)
    #expect(access { $0.database?.access.hasPassword = false }.oldPasswords(key: 7, keys: keys).count == 1)
    #expect(access { $0.database = nil }.oldPasswords(key: 7, keys: keys).count == 1)
  }

  @Test func `is closed to a former member once every running database says so`() {
    #expect(access().openDatabases.isEmpty && access { $0.role = .stopped }.openDatabases.isEmpty)
    #expect(access { $0.database?.access.admittedMembers = 3 }.openDatabases.count == 1)
    #expect(access { $0.database?.access.holderCount = 4 }.openDatabases.count == 1)
    #expect(access { $0.database?.access.hasPassword = false }.openDatabases.count == 1)
    let paused = access {
      $0.isPaused = true
      $0.database = nil
    }
    #expect(paused.openDatabases.map(\.needsOperator) == [true])
  }
}
