// Reads this host's listening sockets, and sends the probes of the other members' ports.

internal import AgentKit
internal import Control
internal import Dispatch
internal import Grading
internal import Kernel
internal import Primitives

extension NetworkMonitor {
  /// The kernel's table grows with the connections, so its polls take one part in so many of a core.
  private static let pollShare: Int64 = 1_000

  /// Until the task is cancelled.
  func probeListeners() async {
    let queue: DispatchQueue = DispatchQueue(label: "probes")
    var nextPoll: Instant = Instant(nanoseconds: .min)
    while (try? await Task.sleep(for: .milliseconds(ListenerProbe.interval.milliseconds))) != nil {
      nextPoll = await perform(on: queue) { [checks, nextPoll] in
        defer { Self.probe(for: checks) }
        return Self.readSockets(for: checks, nextPoll: nextPoll)
      }
    }
  }

  /// Returns the time of the next poll of the plain VIPs' ports.
  private static func readSockets(for checks: SharedChecks, nextPoll: Instant) -> Instant {
    let began: Instant = Clock.monotonic
    let (plan, isDue): (CheckPlan, Bool) = checks.withView { checks, view in
      (checks.plan, checks.needsListeningPorts(view) && (began >= nextPoll || checks.hasSuspectedPort))
    }
    let listening: Set<UInt16>? = isDue ? try? ConnectionTable.listeningPorts(at: plan.plainAddresses) : nil
    let pause: TimeSpan = min(Clock.monotonic - began, .seconds(1)) * pollShare
    let binds: BindGrader.Binds = HostListeners.binds(for: plan.vipsWithPorts)
    let open: [VIPPort] = HostListeners.open(among: ServicePorts.candidates(in: plan))
    checks.withState {
      ($0.host.binds, $0.host.openServicePorts) = (binds, open)
      if let listening { $0.host.listening = listening }
    }
    return isDue ? began + pause : nextPoll
  }

  private static func probe(for checks: SharedChecks) {
    guard let round: ProbeRound = checks.withView({ $0.beginProbes($1, networks: SharedChecks.networks) }) else {
      return
    }
    let probes: [ListenerProbe] =
      round.isEmpty
      ? []
      : ListenerProbe.run(
        round.members.map { ($0.name, $0.address) }, binds: round.binds, served: round.served, held: round.held,
        skipped: round.skipped)
    checks.withView { $0.endProbes(probes, $1) }
  }

  func perform<Value: Sendable>(on queue: DispatchQueue, _ work: @escaping @Sendable () -> Value) async -> Value {
    await withCheckedContinuation { done in queue.async { done.resume(returning: work()) } }
  }
}
