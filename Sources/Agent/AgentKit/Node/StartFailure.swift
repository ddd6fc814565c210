// The error that prevents a start.

internal import Kernel
package import Logging
internal import Primitives

/// Why the agent does not start, for its operator. The exit status is the program's.
package struct StartFailure: Error, Equatable, Sendable, CustomStringConvertible {
  package var description: String
  package var exitStatus: Int32

  package init(_ description: String, exitStatus: Int32 = 1) {
    self.description = description
    self.exitStatus = exitStatus
  }
}

/// Opens ports at the start, when a predecessor that was killed may still be letting go of them. The last try should leave
/// out the busy ones that the agent can run without. Throws `StartFailure`.
package func openingPorts<Sockets>(_ logger: Logger, _ open: (_ isLastTry: Bool) throws -> Sockets) async throws
  -> Sockets
{
  let deadline = Clock.monotonic + .seconds(3)
  var said = false
  while true {
    let isLastTry: Bool = Clock.monotonic >= deadline
    do { return try open(isLastTry) } catch let error as SystemError {
      guard error.code == SystemError.addressInUse, !isLastTry else {
        throw StartFailure(error.explained)
      }
      if !said { logger.warning("\(error), trying again") }
      said = true
      try await Task.sleep(for: .milliseconds(100))
    }
  }
}
