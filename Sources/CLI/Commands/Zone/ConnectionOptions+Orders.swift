// The common steps of the commands that change a zone.

internal import APIModel
internal import Kernel
internal import Primitives

extension ConnectionOptions {
  /// With --json it prints the answer and returns nil.
  func order<Request, Answer>(_ endpoint: APIEndpoint<Request, Answer>, _ request: Request) throws -> Answer? {
    let client = client(timeout: .seconds(30))
    let response = try client.ask(endpoint, request)
    guard json else { return try response.value() }
    Terminal.write(line(response.bytes))
    return nil
  }

  func warn(_ warnings: [String]) {
    for warning in warnings { Terminal.write("warning: \(Words.printable(warning))\n", toError: true) }
  }
}
