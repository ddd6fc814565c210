// The endings that `afloat errors` lists whatever the status, and the next step that `afloat explain request` suggests.

extension Ending {
  /// A server or the balancer has failed the client. Errors of the client are none.
  var isFailure: Bool {
    switch self {
    case .connectionLimit, .queueFull, .queueLate, .noServer, .sorrySite, .lastGoodCopy, .connectFailed, .connectLate,
      .exhausted, .serverClosed, .serverLate, .serverMalformed, .serverCutOff, .serverStalled, .serverBadBody,
      .fileCutOff, .tunnelServerReset, .tunnelServerDown, .serverHandshakeFailed, .serverReset, .serverWithoutStreams,
      .authBusy, .failback, .writerChanged, .internalError:
      true
    default: false
    }
  }

  func advice(isSlow: Bool) -> String? {
    if isSlow {
      return "A long time in the queue means that the servers were full. Otherwise see the server's own log."
    }
    return switch self {
    case .complete: "The server sent this status itself, so its own log has the cause."
    case .answeredHere, .refused:
      "The balancer wrote this response itself, so see its text and the route. If a server was tried, see its log too."
    case .malformed: "The client sent a request that the balancer does not support."
    case .connectionLimit: "Look for a flood with `afloat top --clients`, or raise the listener's limits."
    case .authBusy: "Look for a client that guesses passwords with `afloat top --clients`."
    case .queueFull, .queueLate, .leftQueue:
      "All servers were full. Look for a flood with `afloat top --clients`, or add servers."
    case .noServer, .sorrySite, .lastGoodCopy, .tunnelServerDown:
      "`afloat pools` shows the servers' states, and `afloat events` shows when they changed."
    case .connectFailed, .connectLate:
      "Check that the server runs and listens on its port, and that no firewall blocks this node."
    case .exhausted: "This node ran out of ports or file descriptors. `afloat status` names the shortage."
    case .serverClosed, .serverCutOff, .serverReset, .tunnelServerReset:
      "Look for a crash, a restart or a timeout in the server's own log."
    case .serverLate, .serverStalled: "Find the slow work in the server's own log, or raise the pool's timeouts."
    case .serverMalformed, .serverBadBody:
      "Check that the server speaks valid HTTP on this port, and whether it expects TLS."
    case .serverHandshakeFailed: "Compare the server's certificate with the pool's `tls` settings."
    case .serverWithoutStreams: "Enable HTTP/2 on the server, or turn it off for the pool."
    case .fileCutOff: "Replace served files by renaming, instead of writing into them."
    case .failback, .writerChanged: "The client has to connect again. `afloat events` shows the change."
    case .internalError:
      "This is a bug in Afloat. Please report it with the event `internal_error` from `afloat events`."
    default: nil
    }
  }
}
