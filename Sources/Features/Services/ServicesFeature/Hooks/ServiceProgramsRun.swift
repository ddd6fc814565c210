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
  private let resident = Mutex<ChildRun?>(nil)

  package init() throws { interruption = try WakeUp() }

  deinit { if let run = resident.withLock({ $0.take() }) { run.kill(within: Self.patienceAfterKill) } }

  /// A hook begins: what was interrupted before does not concern it.
  package func begin() { interruption.clear() }

  /// From another thread: ends the program that runs now, and each that follows until the next hook begins.
  package func interrupt() { interruption.signal() }

  /// - Parameter keepsOutput: standard output is returned apart from the lines.
  package func run(
    _ path: String, _ arguments: [String], environment: [String], within limit: TimeSpan, keepsOutput: Bool = false
  ) -> ServiceProgramEnd {
    unlessInterrupted { () throws(SystemError) in
      let run = ChildRun(try Program(path, arguments: arguments, environment: environment, errorsApart: keepsOutput))
      return try wait(for: run, within: limit, Output(keepsOutput: keepsOutput), isCall: false)
    }
  }

  /// As `run`, for a program that stays between hooks and so keeps its connections. It is started anew after it has ended or was killed.
  func call(_ path: String, _ call: HookCall, within limit: TimeSpan) -> ServiceProgramEnd {
    unlessInterrupted { () throws(SystemError) in
      let run: ChildRun
      if let kept = resident.withLock({ $0.take() }), kept.isRunning {
        run = kept
      } else {
        run = ChildRun(
          try Program(path, arguments: [HookCall.command], environment: [], errorsApart: true, takesInput: true))
      }
      // A program that does not take its call has ended or hangs; the wait notices both.
      if let line = try? JSONEncoder().encode(call) { _ = run.tell(Array(line) + [UInt8(ascii: "\n")]) }
      return try wait(for: run, within: limit, Output(keepsOutput: true), isCall: true)
    }
  }

  private func unlessInterrupted(_ work: () throws(SystemError) -> ServiceProgramEnd) -> ServiceProgramEnd {
    do throws(SystemError) {
      let poller = try Poller(capacity: 1)
      try poller.add(interruption.descriptor.raw, .read, token: 0)
      if poller.wait(timeout: .zero) > 0 { return ServiceProgramEnd(way: .interrupted) }
      return try work()
    } catch {
      return ServiceProgramEnd(way: .notStarted(error.description))
    }
  }

  /// Waits for the program's end, or for its answer to a call, after which it stays.
  private func wait(for run: ChildRun, within limit: TimeSpan, _ output: Output, isCall: Bool)
    throws(SystemError) -> ServiceProgramEnd
  {
    var output = output
    var answer: ServiceProgramEnd?
    let outcome = try run.wait(
      until: Clock.monotonic + limit, interruption: interruption.descriptor.raw,
      output: { bytes, stream in
        output.take(bytes, stream)
        if isCall, answer == nil, stream == .output { answer = output.answer }
      }, while: { answer == nil })
    var end = ServiceProgramEnd(way: .late)
    if case .ended(let ending) = outcome {
      end.way = ending.way
    } else if answer != nil {
      resident.withLock { $0 = run }
    } else {
      if outcome == .interrupted { end.way = .interrupted }
      run.kill(within: Self.patienceAfterKill)
    }
    if let answer { return answer }
    output.lines.finish { output.last.append($0) }
    end.output = output.bytes
    end.lines = output.last.suffix(Self.keptLines)
    if isCall, end.isGood { end.way = .signalled("it exited without a response") }
    return end
  }
}

private struct Output {
  /// Standard output goes into `bytes` instead of the lines.
  let keepsOutput: Bool
  var bytes: [UInt8] = []
  var lines = OutputLines()
  var last: [String] = []

  mutating func take(_ new: ArraySlice<UInt8>, _ stream: ChildRun.Stream) {
    if keepsOutput, stream == .output {
      bytes += new.prefix(ServiceProgramRunner.maximumOutput - bytes.count)
    } else {
      lines.take(new) { last.append($0) }
      last = last.suffix(ServiceProgramRunner.keptLines)
    }
  }

  var answer: ServiceProgramEnd? {
    guard bytes.last == UInt8(ascii: "\n"), let answer = try? JSONDecoder().decode(HookAnswer.self, from: Data(bytes))
    else { return nil }
    return ServiceProgramEnd(way: .exited(answer.status), output: Array(answer.output.utf8), lines: [answer.reason])
  }
}

extension ProcessEnding {
  fileprivate var way: ServiceProgramEnd.Way {
    if case .exited(let status) = self { .exited(status) } else { .signalled(words) }
  }
}
