// How far a check has come, in the terms of HAProxy's statistics.

package import Control

package enum CheckStage {
  case connection
  case handshake
  case response(isStatusWrong: Bool)
  case script

  package func result(hasPassed: Bool, isLate: Bool) -> CheckReport.Result {
    switch self {
    case .connection: hasPassed ? .connected : isLate ? .connectTimedOut : .connectFailed
    case .handshake: hasPassed ? .handshakeDone : isLate ? .handshakeTimedOut : .handshakeFailed
    case .response(let isStatusWrong):
      hasPassed ? .passed : isStatusWrong ? .wrongStatus : isLate ? .responseTimedOut : .wrongResponse
    case .script: hasPassed ? .scriptPassed : isLate ? .scriptTimedOut : .scriptFailed
    }
  }
}
