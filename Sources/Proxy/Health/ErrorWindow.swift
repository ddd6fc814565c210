// Compares the shares of errors among the members of a group, over a window that opens with the first error.

internal import Primitives

struct ErrorWindow: Sendable {
  /// An outlier's share of errors is at least this much above its peers'.
  private static let leastGap: Double = 0.2
  /// Excludes random errors that all members share. 15 errors against 15 good responses just reach it.
  private static let responseSignificance: Double = 60
  /// Excludes the errors of a few clients. It takes four failing clients among many, or six against six.
  private static let clientSignificance: Double = 24

  private var end: Instant?
  private var tallies: [UInt64: ErrorTally] = [:]
  private var whole: ErrorTally = ErrorTally()

  var isOpen: Bool { end != nil }

  mutating func forgive(_ identity: UInt64) { tallies[identity] = nil }

  /// The members that stand out after this round, or fail most of their clients.
  mutating func add(_ members: [EjectionGroup.Member], length: TimeSpan, now: Instant) -> [EjectionGroup.Suspect] {
    if let end, now >= end { self = ErrorWindow() }
    if end == nil {
      guard members.contains(where: { $0.sample.failed != 0 }) else { return [] }
      end = now + length
    }
    for member in members where member.sample.seen != 0 {
      tallies[member.identity, default: ErrorTally()].add(member.sample)
      whole.add(member.sample)
    }
    let busiest: Int = whole.busiestClient
    let evidence: [ErrorEvidence] = members.map {
      (tallies[$0.identity] ?? ErrorTally()).evidence(latest: [$0.sample], without: busiest)
    }
    let all: ErrorEvidence = evidence.reduce(ErrorEvidence()) { $0.combined(with: $1, by: +) }
    return zip(members, evidence).compactMap { member, own in
      let peers: ErrorEvidence = all.combined(with: own, by: -)
      guard let settings = member.settings, own.responses.failed >= settings.failures else { return nil }
      let isOutdone: Bool = Self.isOutlier(own, peers)
      guard isOutdone || own.isMostlyFailing else { return nil }
      return EjectionGroup.Suspect(
        member: member, cause: .share(own: own.responses, peers: peers.responses), isProven: isOutdone)
    }
  }

  /// The latest round must agree, or a shared outage would single out the member with the fewest responses from before it.
  private static func isOutlier(_ own: ErrorEvidence, _ peers: ErrorEvidence) -> Bool {
    peers.latest.total > 0 && own.latest.fraction >= peers.latest.fraction + leastGap
      && own.responses.fraction >= peers.responses.fraction + leastGap
      && own.responses.significance(above: peers.responses) >= responseSignificance
      && own.clients.significance(above: peers.clients) >= clientSignificance
  }
}
