// Passes the addresses of a repeated `afloat join` to the agent. All members that the server knows may have been replaced.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Zone

struct CoreHints {
  let directory: String

  private var path: String { directory + "/join.addresses" }
  private var file: StateFile<[Endpoint]> { StateFile(path, onDamage: .reset, limit: 64 * 1024) }

  func leave(_ endpoints: [Endpoint]) throws {
    if !endpoints.isEmpty { try file.write(endpoints) }
  }

  /// Each is named after its address, until a member responds with the real names.
  func take() -> [CoreAddress] {
    guard let endpoints = try? file.read().value else { return [] }
    try? Files.remove(path)
    return endpoints.compactMap { endpoint in
      NodeName(endpoint.address.description.split(separator: ":").joined(separator: "-")).map {
        CoreAddress(name: $0, endpoint: endpoint)
      }
    }
  }
}
