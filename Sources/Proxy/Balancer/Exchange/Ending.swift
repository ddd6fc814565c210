// How an exchange ended: one cause each, in words for people, as the name of a figure, and in the two letters that HAProxy's
// log has for it (its manual, "Session state at disconnection").

/// Why an exchange, or a tunnel, is over.
enum Ending: UInt8, CaseIterable, Sendable {
  /// It goes on.
  case none
  case complete
  case answeredHere
  case malformed
  case tooLarge
  case refused
  case denied
  case connectionLimit
  case headLate
  case headCutOff
  case bodyLate
  case bodyCutOff
  case queueFull
  case queueLate
  case leftQueue
  case noServer
  case sorrySite
  case connectFailed
  case connectLate
  case exhausted
  case leftConnecting
  case leftWaiting
  case serverClosed
  case serverLate
  case serverMalformed
  case serverCutOff
  case serverStalled
  case serverBadBody
  case leftAnswer
  case clientStalled
  case fileCutOff
  case tunnelEnded
  case tunnelIdle
  case tunnelClientReset
  case tunnelServerReset
  case tunnelServerDown
  case handshakeFailed
  case handshakeLate
  case certificateRefused
  case certificateMissing
  case certificateOutOfDate
  case certificateRevoked
  case noRevocationList
  case noCertificate
  case termsChanged
  case serverHandshakeFailed
  case stopped
  case brokeProtocol
  case passedLimit
  case sentBack
  case serverReset
  case serverWithoutStreams
  case streamRefused
  case unauthorized
  case authBusy
  case lastGoodCopy
  case bodyShed
  case failback
  case writerChanged
  case internalError
  case blocked

  /// The last server has not taken the connection.
  var isOfConnecting: Bool {
    self == .connectFailed || self == .connectLate || self == .serverHandshakeFailed || self == .serverWithoutStreams
  }

  var words: StaticString {
    switch self {
    case .none: "under way"
    case .complete: "complete"
    case .answeredHere: "answered by the balancer"
    case .malformed: "malformed request"
    case .tooLarge: "request body too large"
    case .refused: "refused by the routes"
    case .denied: "over the rate limit of its route"
    case .connectionLimit: "over a limit of connections"
    case .headLate: "request head did not come in time"
    case .headCutOff: "client closed while request head was read"
    case .bodyLate: "request body did not come in time"
    case .bodyCutOff: "client closed while request body was read"
    case .queueFull: "too many wait for a server"
    case .queueLate: "waited too long for a server"
    case .leftQueue: "client closed while it waited for a server"
    case .noServer: "no server is up"
    case .sorrySite: "no server is up, answered by the sorry site"
    case .connectFailed: "connection to server failed"
    case .connectLate: "connection to server took too long"
    case .exhausted: "this node could open no more connections"
    case .leftConnecting: "client closed while server was connected"
    case .leftWaiting: "client closed while response was awaited"
    case .serverClosed: "server closed before its response"
    case .serverLate: "server did not respond in time"
    case .serverMalformed: "malformed response"
    case .serverCutOff: "server closed while response body was sent"
    case .serverStalled: "server stopped while response body was sent"
    case .serverBadBody: "malformed response body"
    case .leftAnswer: "client closed while response body was sent"
    case .clientStalled: "client stopped reading the response"
    case .fileCutOff: "file became shorter while it was sent"
    case .tunnelEnded: "tunnel closed"
    case .tunnelIdle: "tunnel was idle for too long"
    case .tunnelClientReset: "client reset the tunnel"
    case .tunnelServerReset: "server reset the tunnel"
    case .tunnelServerDown: "tunnel was reset because its server is down, or a backup has replaced it"
    case .handshakeFailed: "TLS handshake with client failed"
    case .handshakeLate: "TLS handshake did not end in time"
    case .certificateRefused: "client certificate not trusted"
    case .certificateMissing: "client certificate missing"
    case .certificateOutOfDate: "client certificate expired or not yet valid"
    case .certificateRevoked: "client certificate revoked"
    case .noRevocationList: "client_crl has no valid list for client certificate"
    case .noCertificate: "listener has no usable certificate"
    case .termsChanged: "terms for client certificates changed"
    case .serverHandshakeFailed: "TLS handshake with server failed"
    case .stopped: "cut off by the end of the balancer"
    case .brokeProtocol: "client broke a rule of HTTP/2"
    case .passedLimit: "client passed a limit of HTTP/2"
    case .sentBack: "client has to sign in over HTTP/1.1"
    case .serverReset: "server reset or refused the stream"
    case .serverWithoutStreams: "server does not speak HTTP/2"
    case .streamRefused: "stream refused before its request was read"
    case .unauthorized: "password missing or wrong"
    case .authBusy: "too many passwords wait to be checked"
    case .lastGoodCopy: "request failed, answered by the last good copy"
    case .bodyShed: "slow request body was reset because connections ran short"
    case .writerChanged: "connection was reset because its server is no longer the confirmed writer"
    case .internalError: "connection was reset after an internal error of the balancer"
    case .blocked: "connection was reset because its client is blocked"
    case .failback: "connection to backup was reset because a regular server is up"
    }
  }

  /// Who ended it, and in which phase.
  var letters: StaticString {
    switch self {
    case .none, .complete, .tunnelEnded: "--"
    case .answeredHere: "LR"
    case .malformed, .tooLarge, .refused, .denied, .connectionLimit, .handshakeFailed, .certificateRefused,
      .noRevocationList, .certificateRevoked, .certificateOutOfDate, .certificateMissing,
      .noCertificate, .brokeProtocol, .passedLimit, .streamRefused, .unauthorized, .authBusy:
      "PR"
    case .headLate, .handshakeLate: "cR"
    case .headCutOff: "CR"
    case .bodyLate: "cH"
    case .bodyCutOff, .leftWaiting: "CH"
    case .queueFull: "PQ"
    case .queueLate: "sQ"
    case .leftQueue: "CQ"
    case .noServer, .sorrySite, .lastGoodCopy, .connectFailed, .serverHandshakeFailed, .serverWithoutStreams: "SC"
    case .connectLate: "sC"
    case .exhausted: "RC"
    case .leftConnecting: "CC"
    case .serverClosed, .serverReset: "SH"
    case .serverLate: "sH"
    case .serverMalformed, .sentBack: "PH"
    case .serverCutOff, .tunnelServerReset: "SD"
    case .serverStalled: "sD"
    case .serverBadBody: "PD"
    case .leftAnswer, .tunnelClientReset: "CD"
    case .clientStalled, .tunnelIdle: "cD"
    case .fileCutOff: "LD"
    case .tunnelServerDown: "DD"
    case .bodyShed: "KH"
    case .internalError: "ID"
    case .failback, .writerChanged: "UD"
    case .stopped, .termsChanged, .blocked: "KD"
    }
  }

  /// Of the label in figures: `server_late`.
  var name: String {
    "\(self)".reduce(into: "") { result, character in
      if character.isUppercase { result += "_" }
      result += character.lowercased()
    }
  }

  /// Of an answer of our own that says no more than its status.
  init(ofAnswer status: Int) {
    switch status {
    case 408: self = .headLate
    case 413: self = .tooLarge
    case 429: self = .denied
    case 502: self = .serverMalformed
    case 503: self = .noServer
    case 504: self = .serverLate
    default: self = .answeredHere
    }
  }
}
