// Log lines and statistics for streams of clients that end in a reset, also before they become an exchange.

internal import HTTP1
internal import HTTP2

extension Worker {
  /// The client's stream has broken off, and is about to be closed.
  @inline(never)
  mutating func noteBreak(of stream: HTTP2Stream, _ client: Client) {
    guard client.pointee.exchange.notes.isUnderWay else {
      // `noteClosing` logs a head that has been read in part.
      if client.pointee.phase != .head || client.pointee.headHasBegun { return }
      return noteUnread(stream, on: client, endingOfUnread(stream))
    }
    guard client.pointee.exchange.notes.ending == .none else { return }
    if stream.cause == .malformed { client.pointee.exchange.notes.ending = .brokeProtocol }
    if stream.cause == .overLimit { client.pointee.exchange.notes.ending = .passedLimit }
  }

  /// Logs a stream whose request no exchange has read. `client` is the stream's place or its connection's, and has no exchange.
  @inline(never)
  mutating func noteUnread(_ stream: HTTP2Stream?, on client: Client, _ ending: Ending) {
    var count = 0
    if case .bytes(let read)? = stream?.read(into: receiveStart, room: Self.requestHeadReadByteCount) { count = read }
    // The stream gives its request line as HTTP/1.1.
    if let end = Text(start: receiveStart, count: count).firstIndex(of: 13), end >= 3 {
      (receiveStart + end - 3).update(from: Text("2.0").baseAddress!, count: 3)
    }
    if ending != .leftWaiting && ending != .headCutOff {
      counters.listeners[Int(client.pointee.listener)].refused.increase()
    }
    beginExchange(client)
    noteBadBeginning(client, receiveStart, count)
    noteEnd(client, ending)
    endExchange(client)
  }

  func endingOfUnread(_ stream: HTTP2Stream) -> Ending {
    switch stream.cause {
    case .malformed: .malformed
    case .overLimit: .passedLimit
    case .reset, .refused, .connectionLost: stream.hasHead ? .leftWaiting : .headCutOff
    case nil: stream.session?.fault == .brokeRule ? .brokeProtocol : .passedLimit
    }
  }
}
