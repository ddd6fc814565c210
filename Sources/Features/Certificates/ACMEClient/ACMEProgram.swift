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

  private enum ChildMessage: Codable {
    case request(ACMEJob.Request)
    case result(ACMEJob.Result)
  }

  /// The agent's side: starts a child as `user`, and blocks until it has a result.
  package static func perform(_ job: ACMEJob, as user: String, serve: (ACMEJob.Request) -> ACMEJob.Reply)
    -> ACMEJob.Result
  {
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
      let limit = .seconds(longestSeconds) + job.dnsTime
      var deadline = Clock.monotonic + limit
      while Clock.monotonic < deadline {
        guard poller.wait(timeout: .seconds(1)) > 0, let packet = try socket.receive() else { continue }
        switch try MessageCoding.decode(ChildMessage.self, from: packet.bytes) {
        case .result(let result): return result
        case .request(let request):
          let start = Clock.monotonic
          _ = try socket.send(try MessageCoding.encode(serve(request)))
          deadline = deadline + (Clock.monotonic - start)
        }
      }
      return .failed(OrderFailure("the ACME client timed out after \(limit.milliseconds / 1_000) s"))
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
      // Without events, poll returns only when the agent has hung up.
      try Threads.start("agent-watch") {
        var event = pollfd(fd: controlDescriptor, events: 0, revents: 0)
        while poll(&event, 1, -1) <= 0 {}
        _exit(1)
      }
      let result = result(of: job) { request in
        guard try socket.send(try MessageCoding.encode(ChildMessage.request(request))),
          let packet = try socket.receive()
        else { return .failed("the agent did not respond to its ACME client") }
        return try MessageCoding.decode(ACMEJob.Reply.self, from: packet.bytes)
      }
      return try socket.send(try MessageCoding.encode(ChildMessage.result(result))) ? 0 : 1
    } catch {
      Console.error("afloat \(command): \(error)")
      return 1
    }
  }

  private static func result(of job: ACMEJob, agent: @escaping ChallengeRun.Agent) -> ACMEJob.Result {
    do throws(OrderFailure) {
      switch job {
      case .probe(let name, let thumbprints, let own):
        return .answers(thumbprint: try NameProbe(name: name, thumbprints: thumbprints, own: own).run())
      case .probeDNS(let name, let dns, let token):
        try ChallengeRun(name: name, dns: dns, agent: agent).publish(token, isProbe: true)
        return .published
      case .order(let authority, let order):
        let challenge = order.dns.map { ChallengeRun(name: order.name, dns: $0, agent: agent) }
        return .chain(try OrderRun(order, at: Directory(authority), dns: challenge).run())
      case .askWindow(let authority, let certificate): return try Directory(authority).window(of: certificate)
      }
    } catch {
      return .failed(error)
    }
  }
}
