// Pairs each sampled SYN with its sequel. A handshake is complete once this host's TCP has accepted that sequel.

package import Primitives

package struct Handshake: Equatable, Sendable {
  package enum Outcome: Sendable {
    case completed
    /// The client has also acknowledged the number in our reply, so its address is not forged.
    case verified
    case unanswered
    /// The client has also repeated its SYN or its sequel, as real ones do and floods do not.
    case retried
  }

  package let client: IPAddress
  package let target: Endpoint
  package let outcome: Outcome
  /// The success is some seconds old, so it may precede an outage.
  package let isLate: Bool

  package init(_ outcome: Outcome, of client: IPAddress, at target: Endpoint, isLate: Bool = false) {
    (self.client, self.target, self.outcome, self.isLate) = (client, target, outcome, isLate)
  }

  package var hasFailed: Bool { outcome == .unanswered || outcome == .retried }
}

package struct HandshakeTracker: Sendable {
  private struct Flow: Hashable {
    let client: Endpoint
    let target: Endpoint
  }

  private struct Attempt {
    let sequence: UInt32
    let beganAt: Instant
    var reply: UInt32?
    var repeats: Int = 0
    var sequel: Sequel?
    var success: Handshake.Outcome = .completed
    /// The SYN, or else the sequel, has counted as a failure.
    var isJudged: Bool = false
  }

  /// A later outcome goes unnoticed.
  private static let lifetime: TimeSpan = .seconds(8)
  /// Further SYNs count as lost segments.
  private static let maximumCount: Int = 4_096
  private static let usualRepeats: ClosedRange<Int> = 1...3

  package private(set) var sample: FlowSample = FlowSample()
  private var attempts: [Flow: Attempt] = [:]

  package init() {}

  /// Returns the handshakes that have ended, and the part of all flows that this round has seen.
  /// - Parameters:
  ///   - replies: this host's SYN-ACKs, read after `arrivals`.
  ///   - isWhole: false if arrivals were lost. A missing sequel then proves nothing.
  package mutating func round(arrivals: [Segment], replies: [Segment], isWhole: Bool, now: Instant)
    -> (handshakes: [Handshake], coverage: Double)
  {
    let sent: [Flow: UInt32] = replies.reduce(into: [:]) {
      $0[Flow(client: $1.destination, target: $1.source)] = $1.sequence
    }
    var ended: [Handshake] = []
    for segment in arrivals where sample.contains(segment.source.port) {
      sample.count(segment.source.port)
      let flow: Flow = Flow(client: segment.source, target: segment.destination)
      if segment.kind == .syn {
        begin(flow, sequence: segment.sequence, now: now)
      } else if let outcome: Handshake.Outcome = follow(flow, segment, reply: sent[flow], now: now) {
        ended.append(Handshake(outcome, of: flow.client.address, at: flow.target))
      }
    }
    let isWhole: Bool = isWhole && attempts.count < Self.maximumCount
    let coverage: Double = isWhole ? sample.coverage : 0
    sample.endRound(isWhole: isWhole, now: now)
    attempts = attempts.filter {
      isWhole && sample.contains($0.key.client.port) && now - $0.value.beganAt < Self.lifetime
    }
    for (flow, sequence) in sent { attempts[flow]?.reply = sequence }
    return (ended + judgeSilentFlows(now: now), coverage)
  }

  private mutating func judgeSilentFlows(now: Instant) -> [Handshake] {
    var ended: [Handshake] = []
    for (flow, attempt) in attempts where !attempt.isJudged {
      if let sequel: Sequel = attempt.sequel {
        guard sequel.isSettled(now: now) else { continue }
        attempts[flow] = nil
        ended.append(Handshake(attempt.success, of: flow.client.address, at: flow.target, isLate: sequel.hasRepeated))
      } else if now - attempt.beganAt >= Sequel.timeout {
        attempts[flow]?.isJudged = true
        let outcome: Handshake.Outcome = Self.usualRepeats.contains(attempt.repeats) ? .retried : .unanswered
        ended.append(Handshake(outcome, of: flow.client.address, at: flow.target))
      }
    }
    return ended
  }

  /// Takes any segment but a SYN. A client that has failed may still succeed, as on a lossy line.
  private mutating func follow(_ flow: Flow, _ segment: Segment, reply: UInt32?, now: Instant) -> Handshake.Outcome? {
    guard var attempt: Attempt = attempts.removeValue(forKey: flow) else { return nil }
    guard attempt.sequel != nil else {
      (attempt.sequel, attempt.isJudged) = (Sequel(segment, after: attempt.sequence, now: now), false)
      if reply ?? attempt.reply == segment.acknowledgement &- 1 { attempt.success = .verified }
      if attempt.sequel != nil { attempts[flow] = attempt }
      return nil
    }
    let result: Sequel.Result? = attempt.sequel?.take(segment, now: now)
    if result == .accepted { return attempt.success }
    let isNewFailure: Bool = result == .ignored && !attempt.isJudged
    if isNewFailure { attempt.isJudged = true }
    if result != .unknown { attempts[flow] = attempt }
    return isNewFailure ? .retried : nil
  }

  private mutating func begin(_ flow: Flow, sequence: UInt32, now: Instant) {
    if let attempt: Attempt = attempts[flow], attempt.sequence == sequence {
      if now > attempt.beganAt { attempts[flow]?.repeats += 1 }
    } else if attempts.count < Self.maximumCount {
      attempts[flow] = Attempt(sequence: sequence, beganAt: now)
    }
  }
}
