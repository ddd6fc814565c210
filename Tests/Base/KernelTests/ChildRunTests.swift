// Runs of real programs.

import Kernel
import Primitives
import Testing

@Suite struct `A child's run` {
  private func shell(_ command: String) throws -> ChildRun {
    ChildRun(
      try Program("/bin/sh", arguments: ["-c", command], environment: ["PATH=/usr/bin:/bin"], errorsApart: true))
  }

  @Test func `gives both streams and the exit status`() throws {
    var seen: [ChildRun.Stream: [UInt8]] = [:]
    let outcome = try shell("printf out; printf err >&2; exit 3").wait(until: Clock.monotonic + .seconds(60)) {
      seen[$1, default: []] += $0
    }
    #expect(outcome == .ended(.exited(3)) && seen == [.output: Array("out".utf8), .errors: Array("err".utf8)])
  }

  @Test(arguments: ["sleep 100", "yes"]) func `keeps its time limit, and can be killed then`(_ command: String) throws {
    let run = try shell(command)
    #expect(try run.wait(until: Clock.monotonic + .milliseconds(50)) { _, _ in } == .late && run.isRunning)
    run.kill(within: .seconds(60))
    #expect(!run.isRunning)
  }
}
