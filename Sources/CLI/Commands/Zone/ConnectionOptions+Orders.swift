// The common steps of the commands that change a zone.

internal import Kernel
internal import Primitives

extension ConnectionOptions {
  /// With --json it prints the answer and returns nil.
  func order<Answer: Decodable>(_ path: String, _ request: some Encodable) throws -> Answer? {
    let client = client(timeout: .seconds(30))
    let bytes = try client.post(path, request)
    guard json else { return try client.decode(bytes, path) as Answer }
    Terminal.write(line(bytes))
    return nil
  }

  func warn(_ warnings: [String]) {
    for warning in warnings { Terminal.write("warning: \(Words.printable(warning))\n", toError: true) }
  }
}
