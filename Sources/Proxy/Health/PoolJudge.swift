// Everything that one pool's live traffic decides in a round: ejections, comparisons, and the findings about the whole pool.
// The balancer and the simulation of ejection both drive this value.

package import Primitives

package struct PoolJudge: Sendable {
  /// One server in one round.
  package struct Server: Sendable {
    package var member: EjectionGroup.Member
    package var counts: Counts

    package init(member: EjectionGroup.Member, counts: Counts) { (self.member, self.counts) = (member, counts) }
  }

  /// Unlike a `ResponseSample`, these miss no request.
  package struct Counts: Sendable {
    package var requests: Int = 0
    package var failures: Int = 0
    package var failedClients: UInt64 = 0
    package var failedConnections: Int = 0
    /// Their clients have left after waiting, as they also do in long polls.
    package var abandoned: Int = 0
    package var abandoningClients: UInt64 = 0
    /// See `Silence`.
    package var isSilent: Bool = false
    package var isLongSilent: Bool = false
    /// As `isSilent`, but also in a round without new requests.
    package var servesNone: Bool = false
    /// The result of `FailureSurplus`.
    package var failsMost: Bool = false

    package init() {}

    package var isTroubled: Bool { failures > 0 || abandoned > 0 || isSilent }
  }

  package var group: EjectionGroup = EjectionGroup()
  package private(set) var errors: PoolErrors = PoolErrors()
  package private(set) var lasting: LastingErrors = LastingErrors()
  /// By identity. The driver makes their control requests between the rounds.
  package var comparisons: [UInt64: ServerComparison] = [:]

  package init() {}

  package var isIdle: Bool { group.isIdle && errors.isIdle && lasting.isIdle && comparisons.isEmpty }

  package mutating func judge(_ servers: [Server], window: TimeSpan, now: Instant) {
    errors.judge(servers.map(\.member.sample), window: window, now: now)
    if !lasting.isIdle || servers.contains(where: \.counts.isTroubled) { judgeShare(servers, now: now) }
    followComparisons(of: servers, now: now)
    let members: [EjectionGroup.Member] = servers.map { server in
      var member: EjectionGroup.Member = server.member
      if !comparisons.isEmpty, let proof = comparisons[member.identity]?.proof, proof.outdoneBy == .peer {
        member.proof = proof
      }
      // A hang fails its requests too late for `FailureSurplus`. A few errors in a row also serve nobody, but may be chance.
      member.failsMost = server.counts.failsMost || server.counts.servesNone && member.proof?.isSilent == true
      return member
    }
    group.judge(members, window: window, now: now)
  }

  /// A side of a split is broken if all of its servers in use are. `identities` are those servers.
  package func proof(ofSide identities: [UInt64]) -> ServerComparison.Proof? {
    let proofs: [ServerComparison.Proof] = identities.compactMap { comparisons[$0]?.proof }
    return proofs.count == identities.count ? proofs.max { $0.time < $1.time } : nil
  }

  private mutating func followComparisons(of servers: [Server], now: Instant) {
    var before: [UInt64: ServerComparison] = exchange(&comparisons, with: [:])
    for server in servers where !before.isEmpty || server.counts.isTroubled {
      let (member, counts): (EjectionGroup.Member, Counts) = (server.member, server.counts)
      guard let settings = member.settings, member.hasClients,
        var comparison = before.removeValue(forKey: member.identity)
          ?? (counts.isTroubled ? ServerComparison(now: now) : nil)
      else { continue }
      var traffic: ServerComparison.Traffic = ServerComparison.Traffic()
      (traffic.failures, traffic.failedClients) = (
        counts.failures + counts.abandoned, counts.failedClients | counts.abandoningClients
      )
      (traffic.hasSuccess, traffic.isSilent) = (member.sample.passed != 0, counts.isSilent)
      traffic.failsMost = counts.failsMost || counts.servesNone && comparison.isSilent
      traffic.servedClients = group.servedClients(of: member.identity) | member.sample.passed
      comparison.observe(traffic, settings: settings, now: now)
      if !comparison.isIdle(now: now) { comparisons[member.identity] = comparison }
    }
  }

  /// Abandoned requests are errors only at a server that has finished no request for long, or ignores a control request.
  private mutating func judgeShare(_ servers: [Server], now: Instant) {
    var sum: ErrorShare = ErrorShare()
    let samples: [ResponseSample] = servers.map { server in
      let counts: Counts = server.counts
      let hangs: Bool =
        counts.abandoned > 0 && (counts.isLongSilent || comparisons[server.member.identity]?.isSilent == true)
      sum = sum + ErrorShare(failed: counts.failures + (hangs ? counts.abandoned : 0), total: counts.requests)
      var sample: ResponseSample = server.member.sample
      if hangs { sample.merge(ResponseSample(seen: counts.abandoningClients, failed: counts.abandoningClients)) }
      return sample
    }
    lasting.judge(sum, samples: samples, now: now)
  }
}
