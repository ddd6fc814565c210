// The rule that replaces a writer, from the voters' health checks. Safety never depends on it, only the pool's availability.

package struct WriterChoice {
  package struct Server: Equatable, Sendable {
    package var address: String
    package var name: String
    package var isBackup: Bool
    package var verdict: WriterVerdict
    /// Completes "NAME is …", unless the server is up.
    package var state: String
    /// It is down only because it works as a replica.
    package var isReplica: Bool = false

    package init(address: String, name: String, isBackup: Bool = false, verdict: WriterVerdict, state: String = "down")
    {
      (self.address, self.name, self.isBackup, self.verdict, self.state) = (address, name, isBackup, verdict, state)
    }
  }

  /// In the order of the file.
  let servers: [Server]
  /// The verdicts of each reachable voter with a balancer.
  let votes: [[String: WriterVerdict]]

  /// Nil if the present writer stays.
  func successor(of writer: String?, but rivals: RivalPrimaries) -> (server: Server, cause: String)? {
    guard let writer else {
      // Without this wait, the quickest check would choose instead of the file's order.
      guard !votes.contains(where: { $0.values.contains(.unknown) }) else { return nil }
      return best(above: 0, but: rivals).map { ($0, "it is the pool's first choice") }
    }
    // A voter that reaches no server says nothing about this one. A voter that has just started soon will, so it counts.
    let judges: [[String: WriterVerdict]] = votes.filter { $0.values.contains { $0 == .up || $0 == .unknown } }
    let against: Int = judges.count { $0[writer] != .up && $0[writer] != .unknown }
    guard 2 * against > judges.count, let next: Server = best(above: support(of: writer), but: rivals) else {
      return nil
    }
    guard let former: Server = servers.first(where: { $0.address == writer }) else {
      return (next, "\(writer) has left the pool")
    }
    let isOwnView: Bool = former.verdict == .down || former.verdict == .leaving
    return (next, "\(former.name) is \(isOwnView ? former.state : "unusable for most voters")")
  }

  /// A voter that reaches no server at all, such as a distant witness, has no say in the successor.
  func isEligible(_ address: String) -> Bool { 2 * support(of: address) > votes.count { $0.values.contains(.up) } }

  private func support(of address: String) -> Int { votes.count { $0[address] == .up } }

  private func best(above least: Int, but rivals: RivalPrimaries) -> Server? {
    let eligible: [Server] = servers.filter {
      isEligible($0.address) && support(of: $0.address) > least && !rivals.contains($0.address)
    }
    return eligible.first { !$0.isBackup } ?? eligible.first
  }
}
