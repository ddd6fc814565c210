// A replica reports to a candidate only after its hooks have ended. A candidate that gave up sooner would start them again.

internal import Primitives

/// The responses to one candidacy, whose seal is repeated several times a second.
struct AwaitedReports: Sendable {
  private let began: Instant
  private var votedAt: [NodeName: Instant] = [:]
  private var reportedAt: [NodeName: Instant] = [:]

  init(since now: Instant = Instant(nanoseconds: 0)) { began = now }

  mutating func noteVote(of node: NodeName, _ now: Instant) { votedAt[node] = now }
  mutating func noteReport(of node: NodeName, _ now: Instant) { reportedAt[node] = now }

  /// Whether some database is busy with a hook: its agent keeps voting, and no report follows.
  func isHookRunning(_ setup: ServiceSetup, isOwnRunning: Bool, _ now: Instant) -> Bool {
    guard now < began + setup.reportTimeout else { return false }
    let recently: Instant = now - setup.patience / 5
    return isOwnRunning
      || setup.databases.contains { node in
        votedAt[node].map { $0 > recently } ?? false && reportedAt[node] ?? began < recently
      }
  }
}
