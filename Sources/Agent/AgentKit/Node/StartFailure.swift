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

/// Opens ports at the start, when a predecessor that was killed may still be letting go of them. Throws `StartFailure`.
package func openingPorts<Sockets>(_ logger: Logger, _ open: () throws -> Sockets) async throws -> Sockets {
  let deadline = Clock.monotonic + .seconds(3)
  var said = false
  while true {
    do { return try open() } catch let error as SystemError {
      guard error.code == SystemError.addressInUse, Clock.monotonic < deadline else {
        throw StartFailure(error.explained)
      }
      if !said { logger.warning("\(error), trying again") }
      said = true
      try await Task.sleep(for: .milliseconds(100))
    }
  }
}
