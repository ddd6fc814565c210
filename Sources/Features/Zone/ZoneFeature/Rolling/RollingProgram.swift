// The operator's command of a rolling run. Each call runs on a thread of its own, in the caller's folder and environment.

internal import Kernel
internal import Primitives
internal import Synchronization

struct RollingProgram: Codable, Equatable, Sendable {
  private final class Interruption: Sendable { let isWanted = Atomic(false) }

  static let usualPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
  /// The shell only changes the folder and searches PATH. It does not interpret the operator's words.
  private static let launcher = ["-c", #"cd "$1" && shift && exec "$@""#, "afloat rolling"]

  var words: [String]
  var folder: String
  var environment: [String: String]

  /// Nil if it can be started.
  var obstacle: String? {
    guard let program = words.first, !program.isEmpty else { return "the command is empty" }
    let texts = words + [folder] + environment.map { $0.key + $0.value }
    if texts.contains(where: { $0.utf8.contains(0) }) { return "the command or its environment contains a NUL byte" }
    guard folder.hasPrefix("/"), Files.exists(folder + "/.") else {
      return "the agent cannot find the command's working directory \(folder)"
    }
    let places =
      program.contains("/")
      ? [program] : environment["PATH", default: ""].split(separator: ":").map { "\($0)/\(program)" }
    let paths = places.map { $0.hasPrefix("/") ? $0 : "\(folder)/\($0)" }
    if paths.contains(where: { Files.isExecutable($0) && !Files.exists($0 + "/.") }) { return nil }
    return "there is no executable program \(program) (to run a shell command line, write `-- sh -c 'COMMAND'`)"
  }

  /// Returns the cause of a failure. Cancelling the task kills the command with its descendants.
  func run(
    adding variables: [String: String], isForThisNode: Bool, timeout: TimeSpan,
    line: @escaping @Sendable (String) -> Void
  ) async
    -> String?
  {
    let interruption = Interruption()
    return await withTaskCancellationHandler {
      await withCheckedContinuation { (done: CheckedContinuation<String?, Never>) in
        do {
          try Threads.start("rolling") {
            do {
              done.resume(
                returning: try watch(variables, RollingUnit(isForThisNode: isForThisNode), timeout, interruption, line))
            } catch {
              done.resume(returning: "the command could not be started: \(error)")
            }
          }
        } catch { done.resume(returning: "cannot start a thread for the command: \(error)") }
      }
    } onCancel: {
      interruption.isWanted.store(true, ordering: .relaxed)
    }
  }

  private func watch(
    _ variables: [String: String], _ unit: RollingUnit?, _ timeout: TimeSpan, _ interruption: Interruption,
    _ line: (String) -> Void
  ) throws -> String? {
    let pairs = environment.merging(variables) { $1 }.map { "\($0)=\($1)" }
    let program =
      if let unit { try unit.start(words, in: folder, environment: pairs, timeout: timeout) } else {
        try Program("/bin/sh", arguments: Self.launcher + [folder] + words, environment: pairs)
      }
    let run = ChildRun(program)
    var lines = OutputLines()
    defer { lines.finish(line) }
    let outcome = try run.wait(
      until: Clock.monotonic + timeout, checkInterval: .milliseconds(100),
      output: { bytes, _ in lines.take(bytes, line) },
      while: { !interruption.isWanted.load(ordering: .relaxed) })
    if case .ended(let ending) = outcome {
      // A unit's output passes a relay, which may lag behind the command.
      if unit != nil { run.readRest(within: .seconds(1)) { bytes, _ in lines.take(bytes, line) } }
      return ending == .exited(0) ? nil : "the command ended with \(ending.words)"
    }
    unit?.kill()
    run.kill(within: .seconds(5))
    return "the command was killed "
      + (outcome == .left ? "on request" : "after \(timeout.milliseconds / 1_000) s (see --timeout)")
  }
}
