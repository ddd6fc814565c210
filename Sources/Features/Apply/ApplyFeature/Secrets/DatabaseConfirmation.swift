// Waits until the databases have followed a removal or a rotation, and words the result. They follow without being told.

internal import APIModel
internal import AgentKit
internal import Kernel
internal import Primitives

struct DatabaseConfirmation {
  /// Enough for a failover in between.
  private static let passwordTime: TimeSpan = .seconds(30)
  private static let removalTime: TimeSpan = .seconds(15)

  private let control: (any DatabaseAccessControl)?

  init(_ agent: any RunningAgent) { control = agent.parts.first(offering: (any DatabaseAccessControl).self) }

  func confirmPasswords(_ answer: inout APIApplyAnswer) async throws {
    let services: [(name: String, causes: [String])] = try await wait(Self.passwordTime) { $0.oldPasswords }
    for (name, causes) in services {
      if causes.isEmpty { answer.message += "; the role afloat of service \(name) has a new password" }
      answer.problems += causes.map { "service \(name): \($0)" }
    }
    guard case let waiting = services.filter({ !$0.causes.isEmpty }).map(\.name), !waiting.isEmpty else { return }
    answer.outcome = .unfinished
    answer.message =
      "the cluster has a new key, but the old password of the role afloat may still open service \(waiting.shortList) "
      + "(Afloat replaces it once the causes above are fixed)"
  }

  /// Returns warnings.
  func confirmRemoval(of member: String) async throws -> [String] {
    try await wait(Self.removalTime) { $0.openDatabases }.filter { !$0.causes.isEmpty }.map { name, causes in
      "\(member) may still replicate service \(name): \(causes.shortList) (stop PostgreSQL on \(member))"
    }
  }

  private func wait(_ limit: TimeSpan, for obstacles: (any DatabaseAccessControl) -> [String: [AccessObstacle]])
    async throws -> [(name: String, causes: [String])]
  {
    guard let control else { return [] }
    let deadline: Instant = Clock.monotonic + limit
    var found: [String: [AccessObstacle]] = obstacles(control)
    while Clock.monotonic < deadline, found.values.joined().contains(where: { !$0.needsOperator }) {
      try await Task.sleep(for: .milliseconds(100))
      found = obstacles(control)
    }
    return found.sorted { $0.key < $1.key }.map { ($0.key, $0.value.map(\.cause)) }
  }
}
