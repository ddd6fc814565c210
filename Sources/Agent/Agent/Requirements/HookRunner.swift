// `on_change` hooks: programs that operators have run when a VIP comes or goes. Each VIP has a queue of its own, so its
// events arrive in order; a hook that hangs holds up nobody else's, and no election.

package import AgentKit
package import Control
internal import Dispatch
internal import Kernel
package import Logging
package import Primitives
internal import Synchronization

package struct HookEvent: Equatable, Sendable {
  /// `lost`: the address is gone or going; `failed`: it could not be added.
  package enum Kind: String, Sendable {
    case gained, lost, failed
    /// With `events: states`, these replace `lost` and `failed`.
    case standby, fault, stopped

    var endsHolding: Bool { self != .gained && self != .failed }
  }
  package var vip: String
  package var kind: Kind
  package var cause: String
  /// The program.
  package var path: String
  package var addresses: String
  package var interface: String
  /// Of a possible false alarm. The hook waits until then, and the opposite event cancels it.
  package var notBefore: Instant?
  package var options: HookOptions = HookOptions()

  package init(vip: String, kind: Kind, cause: String, path: String, addresses: String = "", interface: String = "") {
    self.vip = vip
    self.kind = kind
    self.cause = cause
    self.path = path
    self.addresses = addresses
    self.interface = interface
  }

  fileprivate func undoes(_ earlier: HookEvent, now: Instant) -> Bool {
    now < earlier.notBefore ?? now && [[.gained, .lost], [.gained, .standby]].contains(Set([kind, earlier.kind]))
      && (path, addresses, interface) == (earlier.path, earlier.addresses, earlier.interface)
  }

  /// What the program gets besides what every program of operators gets. There is no term without quorum.
  package var environment: [String] {
    [
      "AFLOAT_VIP=\(vip)", "AFLOAT_EVENT=\(kind.rawValue)", "AFLOAT_TERM=", "AFLOAT_CAUSE=\(cause)",
      "AFLOAT_ADDRESSES=\(addresses)", "AFLOAT_INTERFACE=\(interface)",
    ]
  }
}

/// Events of one VIP that wait for its hook.
package struct HookQueue: Sendable {
  /// At the limit the oldest one is dropped: what matters in the end is how things are.
  package static let limit = 32
  private var waiting: [HookEvent] = []
  private var dropped = 0

  package init() {}

  package var isEmpty: Bool { waiting.isEmpty }
  /// The next event must wait until then.
  package var notBefore: Instant? { waiting.first?.notBefore }

  package mutating func add(_ event: HookEvent, now: Instant) {
    if let last: HookEvent = waiting.last, event.undoes(last, now: now) { return waiting.removeLast(1) }
    if event.kind == .fault, waiting.last?.kind == .standby, waiting.last?.notBefore != nil { waiting.removeLast() }
    if waiting.count >= Self.limit {
      waiting.removeFirst()
      dropped += 1
    }
    waiting.append(event)
  }

  /// The next one, and how many before it were dropped.
  package mutating func next() -> (event: HookEvent, dropped: Int)? {
    guard !waiting.isEmpty else { return nil }
    defer { dropped = 0 }
    return (waiting.removeFirst(), dropped)
  }
}

package final class HookRunner: Sendable {
  /// So many lines of a run go into the log.
  package static let maximumLines = 100
  /// How long a stopping agent waits for hooks that run or wait.
  static let patienceAtStop = TimeSpan.seconds(3)

  struct Mail {
    var events: [HookEvent] = []
    /// Leave when nothing is left to do, at the latest then.
    var stopBy: Instant?
  }

  let wakeUp: WakeUp
  let environment: ProgramEnvironment
  let logger: Logger
  /// Called when a hook begins with `gained`, and when one has ended with `lost`.
  let note: @Sendable (_ vip: String, _ isGained: Bool) -> Void
  /// Called with the cause of each failure, and with nil after each success.
  let judge: @Sendable (_ vip: String, _ failure: String?) -> Void
  private let events: EventLog
  private let mail = Mutex(Mail())
  private let ended = DispatchSemaphore(value: 0)

  /// Starts the thread.
  package init(
    environment: ProgramEnvironment, events: EventLog, logger: Logger,
    note: @escaping @Sendable (String, Bool) -> Void = { _, _ in },
    judge: @escaping @Sendable (String, String?) -> Void = { _, _ in }
  ) throws {
    (self.note, self.judge) = (note, judge)
    wakeUp = try WakeUp()
    self.environment = environment
    self.events = events
    self.logger = logger
    try Threads.start("hooks") { [self] in
      do { try HookLoop(runner: self).run() } catch { logger.error("cannot run hooks: \(error)") }
      ended.signal()
    }
  }

  package func post(_ event: HookEvent) {
    mail.withLock { $0.events.append(event) }
    wakeUp.signal()
  }

  /// Returns when everything that was posted has been run, or after some seconds; a run with a time limit is then killed.
  package func stop() {
    mail.withLock { $0.stopBy = Clock.monotonic + Self.patienceAtStop }
    wakeUp.signal()
    _ = ended.wait(timeout: .now() + .milliseconds(Int(Self.patienceAtStop.milliseconds) + 500))
  }

  func takeMail() -> Mail {
    wakeUp.clear()
    return mail.withLock { mail in
      defer { mail.events = [] }
      return mail
    }
  }

  func failed(_ event: HookEvent, _ why: String) {
    let cause: String = "\(event.path) (\(event.kind.rawValue)): \(why)"
    events.record("hook_failed", subject: event.vip, cause: cause, level: .warning)
    judge(event.vip, cause)
  }
}
