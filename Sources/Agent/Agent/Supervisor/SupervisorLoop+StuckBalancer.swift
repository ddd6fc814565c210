// A killed process does not end while one of its threads waits in the kernel, as the access log's does on a frozen disk. Its
// descriptors stay open, so not even its control socket shows the kill. It never runs again, so the supervisor replaces it anyway.

internal import AgentKit
internal import Kernel
internal import Primitives

/// The killed balancers that have been replaced, and have not ended yet.
struct StuckBalancers {
  private final class Entry {
    let process: ChildProcess

    init(_ process: consuming ChildProcess) { self.process = process }
  }

  /// Each keeps its memory. At this limit, the supervisor waits for the end of one.
  private static let maximumCount: Int = 16
  /// A running balancer reports sooner, so it causes no check.
  private static let suspiciousSilence: TimeSpan = .seconds(2)
  /// The time in which a killed process usually ends, and between two checks of a silent one.
  private static let exitTime: TimeSpan = .seconds(1)

  private var entries: [Entry] = []
  fileprivate var checkedAt: Instant = Instant(nanoseconds: 0)

  fileprivate mutating func add(_ process: consuming ChildProcess) { entries.append(Entry(process)) }

  /// Their pidfds stay in the poller, with the token of the running balancer's.
  mutating func reap() { entries.removeAll { $0.process.endedBecause() != nil } }

  func nextCheck(of balancer: borrowing Child) -> Instant {
    guard balancer.isRunning, entries.count < Self.maximumCount else { return .distantFuture }
    if let killedAt: Instant = balancer.killedAt { return killedAt + Self.exitTime }
    return max(balancer.lastHeard + Self.suspiciousSilence, checkedAt + Self.exitTime)
  }

  /// A stuck balancer's copies would keep these sockets listening. Without one, a close is enough, and spares a `.socket` unit.
  func shutDown(_ sockets: ListeningSockets?, droppedBy next: ListeningSockets?) {
    guard !entries.isEmpty else { return }
    let kept: Set<Endpoint> = Set((next?.groups ?? []).map(\.endpoint))
    for group in sockets?.groups ?? [] where !kept.contains(group.endpoint) {
      for raw in group.raws { try? ListeningSocket.setListening(raw, false) }
    }
  }
}

extension SupervisorLoop {
  func replaceStuckBalancer(_ now: Instant) {
    guard now >= stuckBalancers.nextCheck(of: balancer), let pid: Int32 = balancer.pid else { return }
    guard balancer.killedAt != nil else {
      stuckBalancers.checkedAt = now
      // Another program has killed it. The second kill makes sure of that, and starts the wait.
      if Processes.hasLostMainThread(pid) { balancer.kill() }
      return
    }
    balancerEnded()
    guard balancer.isRunning else { return }
    giveUpService()
    if let raw: Int32 = balancer.socketDescriptor { poller.remove(raw) }
    if let process: ChildProcess = balancer.writeOff(now: now, restart: phase == .running) {
      stuckBalancers.add(process)
    }
    followEndOfBalancer()
  }
}
