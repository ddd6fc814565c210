// Orders whose refusal comes with a list of reasons.

internal import APIModel
internal import Control
internal import Kernel

extension ConnectionOptions {
  /// Prints the reasons of a refusal, and ends the command with status 2.
  func post<Request, Value>(_ endpoint: APIEndpoint<Request, Value>, _ request: Request, by client: AgentClient) throws
    -> AgentClient.Answer<Value>
  {
    do {
      return try client.ask(endpoint, request)
    } catch let fault as ClientFault {
      guard case .refused(_, let error) = fault else { throw fault }
      if json { error.show() }
      for line in error.lines ?? [] { Terminal.write(Words.printable(line) + "\n", toError: true) }
      throw CommandFailure(fault.description, exitStatus: 2)
    }
  }
}
