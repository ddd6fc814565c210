// The thread behind `HookRunner`: one epoll loop over the hooks that run.

internal import Control
internal import Kernel
internal import Logging
internal import Primitives

final class HookLoop {
  private struct Run {
    let program: ProgramRun
    let event: HookEvent
    /// The VIP's next event waits until then, or until this run has ended.
    let blocksUntil: Instant
    var lineCount: Int = 0
    /// Its output tells of a limit of the sandbox.
    var isBlocked: Bool = false
  }

  /// A run without a time limit may never end, so the next event waits only this long.
  private static let longestBlock: TimeSpan = .seconds(1)
  /// keepalived stays in BACKUP about this long before it takes a VIP, and scripts rely on that time.
  private static let longestBlockOfStandby: TimeSpan = .seconds(4)
  /// Of one VIP. A further run ends the oldest one.
  private static let maximumRunCount: Int = 16

  private let runner: HookRunner
  private let poller: Poller
  private var queues: [String: HookQueue] = [:]
  /// By their number, which rises.
  private var runs: [UInt64: Run] = [:]
  /// By VIP. An earlier run that ends late says nothing about the present.
  private var newest: [String: UInt64] = [:]
  private var nextNumber: UInt64 = 1
  private var stopBy: Instant?

  init(runner: HookRunner) throws(SystemError) {
    self.runner = runner
    poller = try Poller(capacity: 64)
    // Token 0; the end and the output of a run are 2 × its number, and one more.
    try poller.add(runner.wakeUp.descriptor.raw, .read, token: 0)
  }

  func run() {
    while true {
      let count = poller.wait(timeout: max(.zero, nextDeadline - Clock.monotonic))
      for index in 0..<count {
        let token = poller.token(index)
        if token == 0 {
          takeMail()
        } else if token % 2 == 0 {
          hookEnded(token / 2)
        } else if let program: ProgramRun = runs[token / 2]?.program {
          program.readOutput(poller) { said($0, token / 2) }
        }
      }
      let now = Clock.monotonic
      for run in runs.values where now >= run.program.deadline && run.program.end() {
        runner.failed(
          run.event, "it took longer than \(run.event.options.timeout?.milliseconds ?? 0) ms and was killed")
      }
      for vip in Array(queues.keys) { startNext(vip) }
      if let stopBy, now >= stopBy || queues.isEmpty && runs.isEmpty { return leave() }
    }
  }

  private var nextDeadline: Instant {
    var next = min(Clock.monotonic + .seconds(60), stopBy ?? .distantFuture)
    for run in runs.values where !run.program.isOverdue { next = min(next, run.program.deadline) }
    for vip in queues.keys { next = min(next, nextStart(of: vip)) }
    return next
  }

  private func nextStart(of vip: String) -> Instant {
    let delay: Instant? = stopBy == nil ? queues[vip]?.notBefore : nil
    let latest: Instant = stopBy.map { $0 - Self.longestBlock } ?? .distantFuture
    return runs.values.filter { $0.event.vip == vip }.map {
      $0.event.options.timeout == nil ? min($0.blocksUntil, latest) : $0.blocksUntil
    }.reduce(delay ?? Instant(nanoseconds: 0), max)
  }

  private func takeMail() {
    let mail = runner.takeMail()
    stopBy = mail.stopBy
    for event in mail.events {
      queues[event.vip, default: HookQueue()].add(event, now: Clock.monotonic)
      startNext(event.vip)
    }
  }

  /// A queue is gone when nothing waits in it.
  private func startNext(_ vip: String) {
    while Clock.monotonic >= nextStart(of: vip), let (event, dropped) = queues[vip]?.next() {
      if dropped > 0 { runner.failed(event, "\(dropped) earlier events were skipped: the hook is too slow") }
      if let refusal: String = runner.environment.refusal(ofHook: event.path) {
        runner.failed(event, "it cannot be started: \(refusal)")
        continue
      }
      do throws(SystemError) { try start(event) } catch { runner.failed(event, "it cannot be started: \(error.cause)") }
    }
    if queues[vip]?.isEmpty == true { queues[vip] = nil }
  }

  private func start(_ event: HookEvent) throws(SystemError) {
    let earlier: [(key: UInt64, value: Run)] = runs.filter {
      $0.value.event.vip == event.vip && !$0.value.program.isOverdue
    }
    .sorted { $0.key < $1.key }
    if earlier.count >= Self.maximumRunCount, earlier[0].value.program.end() {
      runner.failed(earlier[0].value.event, "it was given up, because \(earlier.count) runs have not ended")
    }
    let (now, environment): (Instant, [String]) = (Clock.monotonic, runner.environment.variables + event.environment)
    let timeout: TimeSpan? = event.options.timeout
    let words: [String] =
      event.options.sandbox
      ? [event.path] : Sandbox.leaving(for: event.path, environment: environment, timeout: timeout)
    let program: ProgramRun = try ProgramRun(
      words[0], arguments: Array(words.dropFirst()), environment: environment,
      deadline: timeout.map { now + $0 } ?? .distantFuture, poller: poller, tokens: (2 * nextNumber, 2 * nextNumber + 1)
    )
    runs[nextNumber] = Run(
      program: program, event: event,
      blocksUntil: timeout == nil
        ? now + (event.kind == .standby ? Self.longestBlockOfStandby : Self.longestBlock) : .distantFuture)
    newest[event.vip] = nextNumber
    nextNumber += 1
    if event.kind == .gained { runner.note(event.vip, true) }
  }

  private func said(_ line: String, _ number: UInt64) {
    guard let event = runs[number]?.event, let count = runs[number]?.lineCount else { return }
    runs[number]?.lineCount = count + 1
    if Sandbox.isCause(of: line) { runs[number]?.isBlocked = true }
    let metadata: Logger.Metadata = ["vip": "\(event.vip)", "event": "\(event.kind.rawValue)"]
    if count < HookRunner.maximumLines {
      runner.logger.info("hook of VIP \(event.vip): \(line)", metadata: metadata)
    } else if count == HookRunner.maximumLines {
      runner.logger.warning(
        "hook of VIP \(event.vip) printed more than \(count) lines; the rest is not logged", metadata: metadata)
    }
  }

  private func hookEnded(_ number: UInt64) {
    // What it left running in the background may go on; its output goes nowhere.
    guard let run: Run = runs[number], let ending = run.program.ended(poller, killsRest: false, { said($0, number) })
    else { return }
    let isBlocked: Bool = runs.removeValue(forKey: number)?.isBlocked == true
    let isNewest: Bool = newest[run.event.vip] == number
    if isNewest, run.event.kind.endsHolding { runner.note(run.event.vip, false) }
    if run.program.isOverdue { return }
    if ending != .exited(0) {
      runner.failed(run.event, ending.words + (isBlocked ? " (\(Sandbox.remedy))" : ""))
    } else if isNewest {
      runner.judge(run.event.vip, nil)
    }
  }

  private func leave() {
    let limited: [Run] = runs.values.filter { $0.event.options.timeout != nil }
    for run in limited {
      _ = run.program.end()
      runner.failed(run.event, "it was killed because the agent is stopping")
    }
    for run in limited { run.program.abandon(poller) }
  }
}
