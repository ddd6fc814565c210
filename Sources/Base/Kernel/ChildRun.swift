// One run of a program: its output, its time limit and its end. A caller either blocks in `wait`, or adds the run to a poller of
// its own with `watch`, as the loops for hooks and requirements do.

package import Primitives

package final class ChildRun: Sendable {
  package enum Stream: Sendable { case output, errors }

  package enum Outcome: Equatable, Sendable {
    case ended(ProcessEnding)
    /// In these three cases the program still runs.
    case late, interrupted, left
  }

  private enum Token: UInt64 { case interruption, end, output, errors }

  private static let readByteCount = 4_096
  /// A program that keeps printing gets this many reads before the caller's other work has its turn.
  private static let readsAtOnce = 4
  /// A full pipe takes 16 reads. Processes that the program has left behind may go on filling it.
  private static let readsAtEnd = 32

  private let program: Program

  package init(_ program: consuming Program) { self.program = program }

  /// Reaps the program if it has ended. A second wait would fail, so the process descriptor decides.
  package var isRunning: Bool {
    guard program.hasEnded else { return true }
    _ = program.ending()
    return false
  }

  /// See `Program.tell`.
  package func tell(_ bytes: [UInt8]) -> Bool { program.tell(bytes) }

  // MARK: Blocking

  /// Kills nothing, unless it throws.
  /// - Parameters:
  ///   - interruption: a descriptor that ends the wait by becoming readable.
  ///   - goesOn: is asked after each output, and every `checkInterval`.
  package func wait(
    until deadline: Instant, interruption: Int32? = nil, checkInterval: TimeSpan? = nil,
    output: (ArraySlice<UInt8>, Stream) -> Void, while goesOn: () -> Bool = { true }
  ) throws(SystemError) -> Outcome {
    let poller = try makePoller(interruption)
    while Clock.monotonic < deadline {
      let left = deadline - Clock.monotonic
      for index in 0..<poller.wait(timeout: min(left, checkInterval ?? left)) {
        switch Token(rawValue: poller.token(index)) {
        case .end: if let ending = ending(poller, killsRest: false, output) { return .ended(ending) }
        case .output: read(.output, poller, output)
        case .errors: read(.errors, poller, output)
        case .interruption, nil: return .interrupted
        }
      }
      guard goesOn() else { return .left }
    }
    return .late
  }

  /// After the program's end: reads on until its descendants have closed the output too, or the time is up.
  package func readRest(within timeout: TimeSpan, output: (ArraySlice<UInt8>, Stream) -> Void) {
    let deadline = Clock.monotonic + timeout
    while read(.output, times: Self.readsAtEnd, output), Clock.monotonic < deadline { Threads.sleep(.milliseconds(5)) }
  }

  private func makePoller(_ interruption: Int32?) throws(SystemError) -> Poller {
    do throws(SystemError) {
      let poller = try Poller(capacity: 4)
      try watch(in: poller, tokens: (Token.end.rawValue, Token.output.rawValue))
      if let errors = program.errorDescriptor { try poller.add(errors, .read, token: Token.errors.rawValue) }
      if let interruption { try poller.add(interruption, .read, token: Token.interruption.rawValue) }
      return poller
    } catch {
      kill(within: .seconds(2))
      throw error
    }
  }

  /// Kills the program with its descendants. A process that waits for a dead disk outlasts `timeout`; a thread then reaps it.
  package func kill(within timeout: TimeSpan) {
    program.killTree()
    reap(within: timeout)
  }

  /// After a kill.
  package func reap(within timeout: TimeSpan) {
    let deadline = Clock.monotonic + timeout
    while isRunning {
      guard Clock.monotonic < deadline else {
        try? Threads.start("reaper") { [self] in while isRunning { Threads.sleep(.milliseconds(100)) } }
        return
      }
      Threads.sleep(.milliseconds(1))
    }
  }

  // MARK: In a caller's loop

  package func watch(in poller: borrowing Poller, tokens: (end: UInt64, output: UInt64)) throws(SystemError) {
    try poller.add(program.processDescriptor, .read, token: tokens.end)
    try poller.add(program.outputDescriptor, .read, token: tokens.output)
  }

  package func unwatch(in poller: borrowing Poller) {
    poller.remove(program.processDescriptor)
    poller.remove(program.outputDescriptor)
  }

  /// Call when the stream's token fires.
  package func read(_ stream: Stream, _ poller: borrowing Poller, _ output: (ArraySlice<UInt8>, Stream) -> Void) {
    guard !read(stream, times: Self.readsAtOnce, output),
      let raw = stream == .output ? program.outputDescriptor : program.errorDescriptor
    else { return }
    poller.remove(raw)
  }

  /// Nil while the program runs. `killsRest` also ends the processes that it has left in its group.
  package func ending(_ poller: borrowing Poller, killsRest: Bool, _ output: (ArraySlice<UInt8>, Stream) -> Void)
    -> ProcessEnding?
  {
    if killsRest { killGroup() }
    guard let ending = program.ending() else { return nil }
    _ = read(.output, times: Self.readsAtEnd, output)
    _ = read(.errors, times: Self.readsAtEnd, output)
    unwatch(in: poller)
    return ending
  }

  /// Does not wait. The end's token fires afterwards.
  package func killGroup() { program.killGroup() }

  /// False when nothing more will come.
  private func read(_ stream: Stream, times: Int, _ output: (ArraySlice<UInt8>, Stream) -> Void) -> Bool {
    var buffer = [UInt8](repeating: 0, count: Self.readByteCount)
    for _ in 0..<times {
      guard let bytes = stream == .errors ? program.readErrors(&buffer) : program.read(&buffer) else { return true }
      if bytes.isEmpty { return false }
      output(bytes, stream)
    }
    return true
  }
}
