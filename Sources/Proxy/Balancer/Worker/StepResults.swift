// The results of steps that can close a client's connection. A closed connection's place is blank, and only a new event takes it
// again. The place of a server's connection may be taken by a retry within the same step, so callers compare its generation.

/// The result of a step that consumes a client's input.
enum Reading {
  /// The caller may read on.
  case goesOn
  /// The connection is open, and a later event continues it.
  case stops
  /// The connection is closed, and the caller must not use it.
  case closed
}

/// The result of a stage that may take a request over, to respond to it, retry it or make it wait.
enum Handling {
  /// The stage has sent nothing and closed nothing, so the caller continues.
  case declined
  /// The stage owns the request now. The exchange may be over, and both of its connections may be closed.
  case taken
}

extension ClientConnection {
  /// The result after a call that may have closed this connection.
  @inline(__always)
  func reading(goesOn: Bool) -> Reading { !isOpen ? .closed : goesOn ? .goesOn : .stops }
}
