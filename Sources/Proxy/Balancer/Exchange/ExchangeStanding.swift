// The rules for the end of an exchange, as a pure value: reuse of the upstream connection, answers that come before their request
// is whole, clients that end their direction, and answers that break off.

package struct ExchangeStanding {
  package enum AnswerEnd: Sendable {
    /// The rest of the request still goes to the server.
    case awaitRest
    case reuseUpstream
    case closeUpstream
    /// The unread rest of the body must not be taken for another request.
    case closeBoth
  }

  package enum HalfClose: Sendable {
    case goOn
    /// Servers are scarce, and the client has probably gone.
    case leaveQueue
    /// The client may still read, but the kernel cannot tell before a write. The server gets a moment longer.
    case shortenDeadline
  }

  package enum Cut: Sendable { case reset, closeGently }

  /// The client has more of its body to send.
  package var bodyIsDue = false
  /// Bytes of the request wait for the server's socket.
  package var requestWaits = false
  package var bodyIsDropped = false
  /// The server may leave the request's content unread, and take it for the next request.
  package var mayBeMisread = false
  package var isQueued = false
  /// The client has pipelined requests, so it may have whole answers that it has not read yet.
  package var sendsAhead = false
  package var headIsSent = false
  /// Only the end of the connection tells the client where the answer ends.
  package var endsByClose = false
  package var serverKeepsAlive = false
  /// The answer began before its request was whole.
  package var isEarly = false
  /// `awaitRest` was decided before.
  package var awaitsRest = false

  package init() {}

  /// Whether the server reads on behind an early answer, as far as its head tells.
  package var wantsRest: Bool { serverKeepsAlive && !bodyIsDropped }

  /// `isClean`: no byte and no end came behind the answer.
  @inline(__always)  // once per request; the facts stay in registers
  package func answerEnded(isClean: Bool) -> AnswerEnd {
    if !bodyIsDue && !requestWaits && !bodyIsDropped {
      return serverKeepsAlive && isClean && !isEarly && !mayBeMisread ? .reuseUpstream : .closeUpstream
    }
    if wantsRest && isClean && !awaitsRest && !endsByClose { return .awaitRest }
    return bodyIsDue ? .closeBoth : .closeUpstream
  }

  /// The client has ended its direction behind a whole request.
  package func clientEnded() -> HalfClose { headIsSent ? .goOn : isQueued ? .leaveQueue : .shortenDeadline }

  /// A reset tells best that an answer is not whole, but it destroys unread answers too. Framing can tell instead.
  package func answerBrokeOff() -> Cut { sendsAhead && !(headIsSent && endsByClose) ? .closeGently : .reset }
}
