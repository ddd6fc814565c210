// The rules for another try after a server has failed, as a pure value.
//
//   connect failed, nothing sent                → another server, any method; with `pause` the same one later, first or last
//   reused connection closed, no answer begun   → safe or idempotent methods: another server or, for clients that belong
//                                                 to this one, first a new connection to it
//   new connection closed, no answer begun      → another server, safe or idempotent methods
//   time-out                                    → 504; safe or idempotent methods: another server where that is configured
//   an answer of 502, 503 or 504                → the same, else the answer is passed on
//   its host has gone without a word            → safe methods (where time-outs are repeated: as those): another server, else
//                                                 it goes on waiting
//   a stream of HTTP/2 is refused               → any method, free: another connection, then another server if there is one
//   any byte of the final answer sent           → the client's connection ends: `cutOff`
//
// As often as the pool's retry allows, within its budget, and only while the whole request is still held. A connection that
// is refused costs nothing of the budget: no server has worked for it, so trying another multiplies nothing.

package import HTTP1

package struct RetryCauses: OptionSet, Sendable {
  package let rawValue: UInt8
  package init(rawValue: UInt8) { self.rawValue = rawValue }
  package static var connect: Self { Self(rawValue: 1) }
  package static var reusedConnection: Self { Self(rawValue: 2) }
  package static var lostConnection: Self { Self(rawValue: 4) }
  package static var timeout: Self { Self(rawValue: 8) }
  /// Some status is a cause.
  package static var status: Self { Self(rawValue: 16) }
}

package struct RetryState {
  package enum Event: Sendable {
    case connectFailed(isRefused: Bool)
    /// `isOwnServer`: affinity ties the client to that server.
    case connectionLost(wasReused: Bool, isOwnServer: Bool)
    case timedOut
    /// The answer has a status that the pool repeats.
    case badStatus
    /// Checks of the server meet silence.
    case hostGone
    /// A server of HTTP/2 says that it has not begun to work on the request.
    case streamRefused
  }

  package enum Action: Equatable, Sendable {
    case giveUp
    case otherServer(isFree: Bool)
    /// A new connection to the same server.
    case sameServer
    case otherServerOrSame
    /// The same server after the pool's pause. It is free, because no server has worked for the request.
    case pause
    case otherServerOrPause(isFree: Bool)
    /// A free try on the same server, or first on another one.
    case otherConnection(triesOthers: Bool)
    /// Leave the present server, but only for a healthy one. `noteMove` follows if there is one.
    case move

    package var mayPause: Bool { if case .otherServerOrPause = self { true } else { self == .pause } }
  }

  /// A request and its pool's rules at the moment of a failure.
  package struct Facts {
    package var causes = RetryCauses()
    package var attempts = 0
    /// The pool has a pause, and so many of the attempts to connect stay with the server.
    package var pauses = false
    package var sameServerAttempts = 0
    package var method = RequestMethod.other
    /// The pool repeats this method.
    package var isRepeatable = false
    /// The whole request is still in memory.
    package var isHeld = false
    /// All that the client has sent of it is; more may come.
    package var isHeldSoFar = false
    /// Bytes of an answer have come that another try would have to take back.
    package var answerHasBegun = false

    package init() {}
  }

  private static let largestRefusalCount = 4

  private var refusalCount: UInt8 = 0
  private var connectFailureCount: UInt8 = 0
  private var replayCount: UInt8 = 0
  /// The request went to the same server again, after a kept connection had been closed.
  private var hasStayed = false

  package init() {}

  /// A request that a server may have seen goes over a new connection, because it may get no further try.
  package var mayReuse: Bool { replayCount == 0 && !hasStayed }

  package var hasFailedToConnect: Bool { connectFailureCount > 0 }

  package mutating func noteMove() { replayCount &+= 1 }

  package mutating func handle(_ event: Event, _ facts: Facts) -> Action {
    switch event {
    case .connectFailed(let isRefused):
      // A client that waits for a writer fails more often than this counts.
      if connectFailureCount < .max { connectFailureCount += 1 }
      let isAllowed = facts.causes.contains(.connect) && Int(connectFailureCount) <= facts.attempts
      guard isAllowed else { return .giveUp }
      guard facts.pauses else { return .otherServer(isFree: isRefused) }
      return Int(connectFailureCount) <= facts.sameServerAttempts ? .pause : .otherServerOrPause(isFree: isRefused)
    case .connectionLost(let wasReused, let isOwnServer):
      guard mayRepeat(wasReused ? .reusedConnection : .lostConnection, facts) else { return .giveUp }
      // A closed idle connection says little against a server, so its own clients stay. It may be dying, so the others leave.
      if wasReused && isOwnServer && !hasStayed {
        hasStayed = true
        return .sameServer
      }
      replayCount &+= 1
      return wasReused ? .otherServerOrSame : .otherServer(isFree: false)
    case .timedOut:
      guard mayRepeat(.timeout, facts) else { return .giveUp }
      replayCount &+= 1
      return .otherServer(isFree: false)
    case .streamRefused:
      guard facts.isHeldSoFar, !facts.answerHasBegun, refusalCount < Self.largestRefusalCount else { return .giveUp }
      refusalCount += 1
      // Servers also end connections for their age, so one refusal moves no client.
      return .otherConnection(triesOthers: refusalCount > 1)
    case .badStatus: return mayRepeat(.status, facts) ? .move : .giveUp
    case .hostGone:
      // The server may still be alive, so only safe methods are repeated unless the pool repeats time-outs.
      return mayRepeat(.timeout, facts) || facts.method.isSafe && mayRepeat(.lostConnection, facts) ? .move : .giveUp
    }
  }

  private func mayRepeat(_ cause: RetryCauses, _ facts: Facts) -> Bool {
    facts.causes.contains(cause) && facts.isRepeatable && facts.isHeld && !facts.answerHasBegun
      && Int(replayCount) < facts.attempts
  }
}
