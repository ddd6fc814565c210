// Programs that act on a service, run one after another on the caller's thread: each has a time limit, and may be ended before it.

internal import FoundationEssentials
internal import Kernel
package import Primitives
internal import Services
internal import Synchronization

/// How a program ended, and what it said.
package struct ServiceProgramEnd: Sendable {
  package enum Way: Equatable, Sendable {
    case exited(Int32)
    /// By a signal, in words.
    case signalled(String)
    /// Its time was over.
    case late
    /// Something more urgent came.
    case interrupted
    /// It could not be started, for this reason.
    case notStarted(String)
  }
  package var way: Way
  /// Its standard output, where that was asked for.
  package var output: [UInt8] = []
  /// The last lines that it printed, without that output.
  package var lines: [String] = []

  package var isGood: Bool { way == .exited(0) }
}

package final class ServiceProgramRunner: Sendable {
  /// More of a program's standard output is dropped, which leaves no JSON.
  package static let maximumOutput = 256 * 1024
  /// So many of the last lines become the reason of a failure.
  package static let keptLines = 4
  /// A killed process that waits for a disk stays. Nothing is gained by waiting with it.
  static let patienceAfterKill = TimeSpan.seconds(2)

  private let interruption: WakeUp
  /// The program that `call` has left running. It ends when its input is closed.
  private let resident = Mutex<ServiceProgramRun?>(nil)

  package init() throws { interruption = try WakeUp() }

  deinit { if let run = resident.withLock({ $0.take() }) { run.kill() } }

  /// A hook begins: what was interrupted before does not concern it.
  package func begin() { interruption.clear() }

  /// From another thread: ends the program that runs now, and each that follows until the next hook begins.
  package func interrupt() { interruption.signal() }

  /// - Parameter keepsOutput: standard output is returned apart from the lines.
  package func run(
    _ path: String, _ arguments: [String], environment: [String], within limit: TimeSpan, keepsOutput: Bool = false
  ) -> ServiceProgramEnd {
    unlessInterrupted { poller throws(SystemError) in
      let run = ServiceProgramRun(
        try Program(path, arguments: arguments, environment: environment, errorsApart: keepsOutput), keepsOutput)
      return run.wait(poller, until: Clock.monotonic + limit).end
    }
  }

  /// As `run`, for a program that stays between hooks and so keeps its connections. It is started anew after it has ended or was killed.
  func call(_ path: String, _ call: HookCall, within limit: TimeSpan) -> ServiceProgramEnd {
    unlessInterrupted { poller throws(SystemError) in
      let kept = resident.withLock { $0.take() }.flatMap { $0.isAlive ? $0 : nil }
      let run: ServiceProgramRun
      if let kept {
        run = kept
      } else {
        run = ServiceProgramRun(
          try Program(path, arguments: [HookCall.command], environment: [], errorsApart: true, takesInput: true), true)
      }
      let (end, stays) = run.wait(poller, until: Clock.monotonic + limit, after: call)
      if stays { resident.withLock { $0 = run } }
      return end
    }
  }

  private func unlessInterrupted(
    _ work: (borrowing Poller) throws(SystemError) -> ServiceProgramEnd
  ) -> ServiceProgramEnd {
    do throws(SystemError) {
      let poller = try Poller(capacity: 4)
      try poller.add(interruption.descriptor.raw, .read, token: Token.interruption.rawValue)
      if poller.wait(timeout: .zero) > 0 { return ServiceProgramEnd(way: .interrupted) }
      return try work(poller)
    } catch {
      return ServiceProgramEnd(way: .notStarted(error.description))
    }
  }
}

private enum Token: UInt64 { case interruption, end, output, errors }

/// One run. Shared with the thread that waits for a program which cannot be killed.
private final class ServiceProgramRun: Sendable {
  /// Its last words fit into the pipe, which holds 64 KiB.
  private static let readsAtEnd = 17
  private let program: Program
  private let keepsOutput: Bool

  init(_ program: consuming Program, _ keepsOutput: Bool) {
    self.program = program
    self.keepsOutput = keepsOutput
  }

  var isAlive: Bool { program.ending() == nil }

  /// Waits for the program's end, or for its answer to `call`, after which it stays.
  func wait(
    _ poller: borrowing Poller, until deadline: Instant, after call: HookCall? = nil
  ) -> (end: ServiceProgramEnd, stays: Bool) {
    // A program that does not take its call has ended or hangs; the loop notices both.
    if let call, let line = try? JSONEncoder().encode(call) { _ = program.tell(Array(line) + [UInt8(ascii: "\n")]) }
    var words = Words()
    var end = ServiceProgramEnd(way: .late)
    do throws(SystemError) {
      try poller.add(program.processDescriptor, .read, token: Token.end.rawValue)
      try poller.add(program.outputDescriptor, .read, token: Token.output.rawValue)
      if let errors = program.errorDescriptor { try poller.add(errors, .read, token: Token.errors.rawValue) }
    } catch {
      kill()
      return (ServiceProgramEnd(way: .notStarted(error.description)), false)
    }
    waiting: while Clock.monotonic < deadline {
      for index in 0..<poller.wait(timeout: deadline - Clock.monotonic) {
        switch Token(rawValue: poller.token(index)) {
        case .end:
          // Processes that it left in the background may go on; their output goes nowhere.
          guard let ending = program.ending() else { continue }
          _ = read(&words, fromErrors: false, times: Self.readsAtEnd)
          _ = read(&words, fromErrors: true, times: Self.readsAtEnd)
          end.way = ending.way
          break waiting
        case .output:
          if !read(&words, fromErrors: false, times: 1) { poller.remove(program.outputDescriptor) }
          if call != nil, let answer = words.answer { return (answer, true) }
        case .errors:
          if !read(&words, fromErrors: true, times: 1), let raw = program.errorDescriptor { poller.remove(raw) }
        case .interruption, nil:
          end.way = .interrupted
          break waiting
        }
      }
    }
    if end.way == .late || end.way == .interrupted { kill() }
    words.lines.finish { words.last.append($0) }
    end.output = words.output
    end.lines = words.last.suffix(ServiceProgramRunner.keptLines)
    if call != nil, end.isGood { end.way = .signalled("it ended without an answer") }
    return (end, false)
  }

  private struct Words {
    var output: [UInt8] = []
    var lines = OutputLines()
    var last: [String] = []

    var answer: ServiceProgramEnd? {
      guard output.last == UInt8(ascii: "\n"),
        let answer = try? JSONDecoder().decode(HookAnswer.self, from: Data(output))
      else { return nil }
      return ServiceProgramEnd(way: .exited(answer.status), output: Array(answer.output.utf8), lines: [answer.reason])
    }
  }

  /// False when nothing more will come.
  private func read(_ words: inout Words, fromErrors: Bool, times: Int) -> Bool {
    var room = [UInt8](repeating: 0, count: 4096)
    for _ in 0..<times {
      guard let bytes = fromErrors ? program.readErrors(&room) : program.read(&room) else { return true }
      if bytes.isEmpty { return false }
      if keepsOutput, !fromErrors {
        words.output += bytes.prefix(ServiceProgramRunner.maximumOutput - words.output.count)
      } else {
        words.lines.take(bytes) { words.last.append($0) }
        words.last = words.last.suffix(ServiceProgramRunner.keptLines)
      }
    }
    return true
  }

  func kill() {
    program.killTree()
    let deadline = Clock.monotonic + ServiceProgramRunner.patienceAfterKill
    while program.ending() == nil {
      if Clock.monotonic >= deadline { return reapLater() }
      Threads.sleep(.milliseconds(1))
    }
  }

  private func reapLater() {
    try? Threads.start("reaper") { [self] in while program.ending() == nil { Threads.sleep(.milliseconds(100)) } }
  }
}

extension ProcessEnding {
  fileprivate var way: ServiceProgramEnd.Way {
    if case .exited(let status) = self { .exited(status) } else { .signalled(words) }
  }
}
