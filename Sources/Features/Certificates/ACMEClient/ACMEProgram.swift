// The child that talks to the authority and probes names. It is the agent's own program under a hidden command, drops all powers,
// does one job and ends. It never sees the cluster's key or a certificate's key.

internal import ACME
internal import Control
internal import Glibc
internal import Kernel
internal import Primitives

package enum ACMEProgram {
  package static let command = "acme-job"
  /// The agent kills a child that takes longer.
  package static let longestSeconds: Int64 = 300
  private static let controlDescriptor: Int32 = 3

  /// The agent's side: starts a child as `user`, and blocks until it has a result.
  package static func perform(_ job: ACMEJob, as user: String) -> ACMEJob.Result {
    var isStarted = false
    do {
      let pair = try ControlSocket.pair()
      // This path stays the agent's own version when a package upgrade replaces the file.
      let child = try ChildProcess.start(
        "/proc/self/exe", arguments: [command, user], descriptors: [pair.child.descriptor.raw])
      defer {
        child.signal(SIGKILL)
        while child.endedBecause() == nil { Threads.sleep(.milliseconds(5)) }
      }
      let socket = pair.takeParent()
      let poller = try Poller(capacity: 1)
      try poller.add(socket.descriptor.raw, .read, token: 0)
      isStarted = try socket.send(try MessageCoding.encode(job))
      let deadline = Clock.monotonic + .seconds(longestSeconds)
      while Clock.monotonic < deadline {
        guard poller.wait(timeout: .seconds(1)) > 0, let packet = try socket.receive() else { continue }
        return try MessageCoding.decode(ACMEJob.Result.self, from: packet.bytes)
      }
      return .failed(OrderFailure("the ACME client timed out after \(longestSeconds) s"))
    } catch {
      return .failed(OrderFailure("the ACME client failed: \(error) (see the agent's log)", isCounted: isStarted))
    }
  }

  /// The child's side. Returns the exit status.
  package static func run(user: String) -> Int32 {
    guard FileDescriptor.isOpen(controlDescriptor) else {
      Console.error("`afloat \(command)` is an internal command that is started by the agent; do not run it by hand")
      return 2
    }
    do {
      _ = try Privileges.drop(to: user, keeping: [])
      Threads.name("afloat-acme")
      Host.ignoreBrokenPipes()
      NameLookup.limitTime()
      let socket = ControlSocket(owning: FileDescriptor(owning: controlDescriptor))
      guard let packet = try socket.receive() else { return 1 }
      let job = try MessageCoding.decode(ACMEJob.self, from: packet.bytes)
      // The agent sends nothing more, so the socket becomes readable only when the agent is gone.
      try Threads.start("agent-watch") {
        var event = pollfd(fd: controlDescriptor, events: Int16(POLLIN), revents: 0)
        while poll(&event, 1, -1) <= 0 {}
        _exit(1)
      }
      return try socket.send(try MessageCoding.encode(result(of: job))) ? 0 : 1
    } catch {
      Console.error("afloat \(command): \(error)")
      return 1
    }
  }

  private static func result(of job: ACMEJob) -> ACMEJob.Result {
    do throws(OrderFailure) {
      switch job {
      case .probe(let name, let thumbprints, let own):
        return .answers(thumbprint: try NameProbe(name: name, thumbprints: thumbprints, own: own).run())
      case .order(let authority, let order): return .chain(try OrderRun(order, at: Directory(authority)).run())
      case .askWindow(let authority, let certificate): return try Directory(authority).window(of: certificate)
      }
    } catch {
      return .failed(error)
    }
  }
}
