// Pairs each sampled SYN with its sequel. A client that sends anything but a SYN has heard our reply.

package import Primitives

package struct Handshake: Equatable, Sendable {
  package enum Outcome: Sendable {
    case completed
    /// The client has also acknowledged the number in our reply, so its address is not forged.
    case verified
    case unanswered
    /// The client has also repeated its SYN, as real ones do and floods do not.
    case retried
  }

  package let client: IPAddress
  package let target: Endpoint
  package let outcome: Outcome

  package init(_ outcome: Outcome, of client: IPAddress, at target: Endpoint) {
    (self.client, self.target, self.outcome) = (client, target, outcome)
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
    var isJudged: Bool = false
  }

  /// A client repeats its SYN after one second. This time ends with the third round after the first SYN.
  private static let timeout: TimeSpan = .milliseconds(1_400)
  /// A later sequel goes unnoticed.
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
      } else if let attempt: Attempt = attempts.removeValue(forKey: flow), segment.kind == .other,
        segment.sequence &- attempt.sequence &- 1 <= UInt16.max
      {
        let isVerified: Bool = sent[flow] ?? attempt.reply == segment.acknowledgement &- 1
        ended.append(Handshake(isVerified ? .verified : .completed, of: flow.client.address, at: flow.target))
      }
    }
    let isWhole: Bool = isWhole && attempts.count < Self.maximumCount
    let coverage: Double = isWhole ? sample.coverage : 0
    sample.endRound(isWhole: isWhole, now: now)
    attempts = attempts.filter {
      isWhole && sample.contains($0.key.client.port) && now - $0.value.beganAt < Self.lifetime
    }
    for (flow, sequence) in sent { attempts[flow]?.reply = sequence }
    for (flow, attempt) in attempts where !attempt.isJudged && now - attempt.beganAt >= Self.timeout {
      attempts[flow]?.isJudged = true
      let outcome: Handshake.Outcome = Self.usualRepeats.contains(attempt.repeats) ? .retried : .unanswered
      ended.append(Handshake(outcome, of: flow.client.address, at: flow.target))
    }
    return (ended, coverage)
  }

  private mutating func begin(_ flow: Flow, sequence: UInt32, now: Instant) {
    if let attempt: Attempt = attempts[flow], attempt.sequence == sequence {
      if now > attempt.beganAt { attempts[flow]?.repeats += 1 }
    } else if attempts.count < Self.maximumCount {
      attempts[flow] = Attempt(sequence: sequence, beganAt: now)
    }
  }
}
