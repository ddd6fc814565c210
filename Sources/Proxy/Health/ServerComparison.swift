// Proves that a server is broken, at any number of clients: the same request fails there and succeeds at a peer, several times in a
// row. Live traffic only starts a comparison. The balancer sends the requests itself, so no client can decide their outcome.

package import Primitives

package struct ServerComparison: Sendable {
  /// One server's live traffic in one round. Sets of clients are the buckets of `ResponseSample`.
  package struct Traffic: Sendable {
    /// Requests that have failed, or that their clients have abandoned.
    package var failures: Int = 0
    package var failedClients: UInt64 = 0
    /// The clients with a good response in the last seconds, and whether this round had one.
    package var servedClients: UInt64 = 0
    package var hasSuccess: Bool = false
    /// See `Silence`.
    package var isSilent: Bool = false
    package var failsMost: Bool = false

    package init() {}
  }

  /// Where a control request goes. A side is another pool of the server's split.
  package enum Target: Sendable { case suspect, peer, side }

  package struct Probe: Sendable {
    package let target: Target
    package let request: ControlRequest
    package let timeout: TimeSpan
  }

  package enum Result: Sendable { case served, failed, silent }

  package struct Proof: Equatable, Sendable {
    package let outdoneBy: Target
    /// The suspect has not responded at all.
    package let isSilent: Bool
    /// The end of its latest repetition.
    let time: Instant
  }

  private struct Run {
    let request: ControlRequest
    /// The first one is in use.
    var peers: [Target]
    /// Only silence has started it, so a live success ends it.
    let endsWithSuccess: Bool
    var score: Int = 0
    /// Nil while the suspect has its turn.
    var ofSuspect: Result?
  }

  /// A comparison takes time, so it begins this many failures before `passive.failures`.
  private static let headStart: Int = 2
  /// Each pair of requests scores 1, or 3 with a silent suspect. Five pairs are chance in at most one case of a thousand.
  private static let leastScore: Int = 5
  private static let silenceScore: Int = 3
  /// A request that fails at random gets many comparisons, so each one that it spoils raises the score for the next.
  private static let scoreStep: Int = 4
  private static let largestScore: Int = 13
  private static let doubtMemory: TimeSpan = .seconds(600)
  /// Failures add up until they stop for this long.
  private static let memory: TimeSpan = .seconds(60)
  private static let pauses: BackOff = BackOff(from: .seconds(1), to: .seconds(8))
  private static let longestRenewal: TimeSpan = .seconds(5)

  /// It stands until a repetition has another outcome.
  package var proof: Proof? { hasEnough ? outcome : nil }
  private var outcome: Proof?
  /// Live traffic has had `passive.failures` failed or unanswered requests.
  private var hasEnough: Bool = false
  private var failsMost: Bool = false
  /// The suspect's latest control request got no response.
  package private(set) var isSilent: Bool = false
  /// The driver chooses among several peers by it, so a second broken server or a full one cannot shield the first.
  package var turn: Int { refutationCount + postponementCount }
  private var (refutationCount, postponementCount): (Int, Int) = (0, 0)
  private var run: Run?
  private var request: ControlRequest?
  private var (failures, failedClients): (Int, UInt64) = (0, 0)
  private var (isSuspected, isSuspectedOfSilence): (Bool, Bool) = (false, false)
  private var lastEvidence: Instant
  private var earliest: Instant
  private var doubt: (score: Int, until: Instant)?

  package init(now: Instant) { (lastEvidence, earliest) = (now, now) }

  /// The driver may drop an idle comparison.
  package func isIdle(now: Instant) -> Bool { proof == nil && doubt == nil && now - lastEvidence > Self.memory }

  /// Requests wait at a silent server, but none has ended. The driver should `offer` one of them.
  package func needsRequest(now: Instant) -> Bool { isSuspectedOfSilence && request == nil && now >= earliest }

  /// The latest failure stands for all, except while a proof rests on an earlier one.
  package mutating func offer(_ request: ControlRequest) { if outcome == nil { self.request = request } }

  package mutating func observe(_ traffic: Traffic, settings: PassiveSettings, now: Instant) {
    if let until = doubt?.until, now >= until { doubt = nil }
    if now - lastEvidence > Self.memory { (failures, failedClients, refutationCount, isSilent) = (0, 0, 0, false) }
    if traffic.failures > 0 || traffic.isSilent { lastEvidence = now }
    failures += traffic.failures
    failedClients |= traffic.failedClients
    // A page that only one visitor finds broken is no reason to move all the others.
    let others: Int = (traffic.servedClients & ~failedClients).nonzeroBitCount
    let needed: Int = max(1, settings.failures - Self.headStart)
    // A proof that has waited for the last failures, or for their majority, is repeated at once.
    let isEnough: Bool = hasEnough || failures >= settings.failures || traffic.isSilent
    if outcome != nil, isEnough && !hasEnough || traffic.failsMost && !failsMost { earliest = now }
    (hasEnough, failsMost) = (isEnough, traffic.failsMost)
    isSuspected = failures >= needed && failedClients.nonzeroBitCount >= min(others, ResponseSample.severalClients)
    isSuspectedOfSilence = traffic.isSilent
    if traffic.hasSuccess, run?.endsWithSuccess == true { refute(now) }
  }

  /// The next control request, if one is due. `handle` or `postpone` must follow. `peers` are the kinds of working peers that exist.
  package mutating func nextProbe(peers: @autoclosure () -> [Target], responseTimeout: TimeSpan, now: Instant) -> Probe?
  {
    if run == nil {
      guard now >= earliest, outcome != nil || isSuspected || isSuspectedOfSilence, let request else { return nil }
      run = Run(request: request, peers: peers(), endsWithSuccess: outcome == nil && !isSuspected)
    }
    guard let run, let peer = run.peers.first else {
      refute(now)
      return nil
    }
    // Two silent turns take half of the pool's timeout. The peer must then be clearly faster, or an overload would be a proof.
    let timeout: TimeSpan = min(max(responseTimeout / 4, .seconds(1)), .seconds(4))
    return run.ofSuspect == nil
      ? Probe(target: .suspect, request: run.request, timeout: timeout)
      : Probe(target: peer, request: run.request, timeout: run.ofSuspect == .silent ? timeout / 2 : timeout * 2)
  }

  package mutating func handle(_ result: Result, settings: PassiveSettings, now: Instant) {
    guard var run, let peer = run.peers.first else { return }
    guard let own = run.ofSuspect.take() else {
      isSilent = result == .silent
      run.ofSuspect = result
      self.run = run
      if result == .served { refute(now, raisesScore: run.score > 0) }
      return
    }
    guard result == .served else {
      (run.score, run.peers) = (0, Array(run.peers.dropFirst()))
      self.run = run
      if run.peers.isEmpty { refute(now, raisesScore: own == .failed) }
      return
    }
    run.score += own == .silent ? Self.silenceScore : 1
    self.run = run
    guard outcome?.outdoneBy == peer || run.score >= doubt?.score ?? Self.leastScore else { return }
    (outcome, request, self.run) = (Proof(outdoneBy: peer, isSilent: own == .silent, time: now), run.request, nil)
    earliest = now + min(settings.eject / 4, Self.longestRenewal)
  }

  /// The request's server is full. The suspect gets its turn again, so it can recover beside a peer that stays full.
  package mutating func postpone() {
    run?.ofSuspect = nil
    postponementCount += 1
  }

  /// This node could not make the request, or the peer has gone.
  package mutating func cancel(now: Instant) { refute(now) }

  /// The next comparison needs new failures.
  private mutating func refute(_ now: Instant, raisesScore: Bool = false) {
    if raisesScore {
      doubt = (min((doubt?.score ?? Self.leastScore) + Self.scoreStep, Self.largestScore), now + Self.doubtMemory)
    }
    earliest = now + Self.pauses.delay(afterFailures: refutationCount)
    refutationCount += 1
    (outcome, run, request, failures, failedClients) = (nil, nil, nil, 0, 0)
    (isSuspected, isSuspectedOfSilence, hasEnough) = (false, false, false)
  }
}
