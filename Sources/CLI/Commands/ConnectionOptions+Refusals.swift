// Orders whose refusal comes with a list of reasons.

internal import Control
internal import Kernel

extension ConnectionOptions {
  /// Prints the reasons of a refusal, and ends the command with status 2.
  func post(_ path: String, _ request: some Encodable, by client: AgentClient) throws -> [UInt8] {
    do {
      return try client.post(path, request)
    } catch let fault as ClientFault {
      guard case .refused(_, let error) = fault else { throw fault }
      if json { error.show() }
      for line in error.lines ?? [] { Terminal.write(Words.printable(line) + "\n", toError: true) }
      throw CommandFailure(fault.description, exitStatus: 2)
    }
  }
}
