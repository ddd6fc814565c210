// The programs of the elector and the balancer. The agent opens them at its start, so an upgrade changes no restarted child.

internal import AgentKit
internal import Kernel

struct HelperPrograms: Sendable {
  let elector: OpenProgram
  let balancer: OpenProgram

  /// Both are opened, because a reload may add the first listener.
  init() throws { (elector, balancer) = (try Self.open("afloat-elector"), try Self.open("afloat-balancer")) }

  /// A helper is beside the agent's program in a build directory, and in ../libexec/afloat when installed.
  private static func open(_ name: String) throws -> OpenProgram {
    let own = try Files.ownExecutable()
    let directory = own.lastIndex(of: "/").map { String(own[..<$0]) } ?? "."
    let places = ["\(directory)/\(name)", "\(directory)/../libexec/afloat/\(name)"]
    guard let found = places.first(where: Files.isExecutable) else {
      throw StartFailure("\(name) is missing: it is neither at \(places[0]) nor at \(places[1])")
    }
    return try OpenProgram(found)
  }
}
