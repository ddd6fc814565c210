// Hooks of services as real programs: what they are told, how long they may take, and what their end means.

import Control
import Foundation
import Kernel
import Primitives
import Services
import ServicesFeature
import Testing

private func node(_ text: String) -> NodeName { NodeName(text)! }
private let term = Term("17.n2")!

@Suite struct `Programs for a service` {
  private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("afloat-\(UUID().uuidString)").path

  /// One script for all hooks.
  private func hooks(
    _ text: String, hasCopies: Bool = false, kind: ServiceConfiguration.Kind = .run, timeout: TimeSpan = .seconds(20)
  ) throws -> ProgramHooks {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    let path = folder + "/hook"
    try Scripts.write(path, text)
    let other = hasCopies ? path : nil
    let service = ServiceConfiguration(
      name: "db", kind: kind,
      programs: .init(check: path, promote: path, demote: path, follow: other, sync: other, rebuild: other),
      timeout: timeout, demoteTimeout: timeout)
    return try ProgramHooks(
      service, kind == .run ? OperatorPrograms(service) : PostgreSQLProgram(service, path: path),
      .init(
        environment: ["PATH=/usr/bin:/bin", "AFLOAT_NODE=n1"],
        members: [node("n2"): "192.0.2.12", node("n1"): "192.0.2.11"], runFolder: folder))
  }

  private func written() throws -> [String] {
    try String(contentsOfFile: folder + "/out", encoding: .utf8).split(separator: "\n").map(String.init)
  }

  @Test func `are refused if others can change them, except to stop a running service`() throws {
    let hooks = try hooks("echo $1 >> \(folder)/out")
    #expect(hooks.run(.promote(term), HookContext()).outcome == .done)
    try FileManager.default.setAttributes([.posixPermissions: 0o777], ofItemAtPath: folder)
    let check = hooks.run(.check, HookContext())
    #expect(check.report?.isFit == false && check.reason.hasSuffix("(chmod go-w \(folder))"))
    #expect(
      [Hook.demote, .demote, .promote(term)].map { hooks.run($0, HookContext()).outcome } == [
        .done, .refused, .refused,
      ])
    #expect(try written() == ["promote", "demote"])
  }

  @Test func `get their arguments and their surroundings`() throws {
    let hooks = try hooks(
      "echo \"$* $AFLOAT_SERVICE $AFLOAT_MEMBERS $AFLOAT_TERM $AFLOAT_PLANNED $AFLOAT_ROLE\" >> \(folder)/out",
      hasCopies: true)
    for hook: Hook in [
      .follow(node("n2")), .sync(CommitRule(copies: [node("n3"), node("n2")], acknowledgements: 1)), .promote(term),
      .rebuild(from: node("n2")),
    ] {
      #expect(hooks.run(hook, HookContext(term: Term("3.n2"))).outcome == .done)
    }
    _ = hooks.run(.demote, HookContext(isPlanned: true))
    let members = "db n1=192.0.2.11,n2=192.0.2.12"
    #expect(
      try written() == [
        "follow n2 \(members) 3.n2 no follower", "sync 1 n2 n3 \(members) 3.n2 no follower",
        "promote \(members) 17.n2 no leader", "rebuild n2 \(members) 3.n2 no leader",
        "demote \(members)  yes leader",
      ])
  }

  @Test func `of PostgreSQL share one process until it hangs or ends`() throws {
    let hooks = try hooks(
      """
      while read -r call; do
        case $call in *demote*) sleep 60 ;; *rebuild*) exit 0 ;; esac
        case $call in *AFLOAT_CLUSTER=15*main*) printf '{"status": 5, "output": "", "reason": "%s"}\\n' "$1 $$" ;; esac
      done
      """, kind: .postgresql, timeout: .seconds(2))
    func run(_ hook: Hook) -> HookResult { hooks.run(hook, HookContext()) }
    let first = run(.promote(term))
    #expect(first.outcome == .refused && first.reason.hasPrefix("serve "))
    #expect(run(.follow(node("n2"))).reason == first.reason)
    #expect(run(.demote).reason.contains("took longer"))
    #expect(run(.rebuild(from: node("n2"))).outcome == .retry, "an end without an answer is no success")
    let last = run(.promote(term))
    #expect(last.outcome == .refused && last.reason != first.reason)
  }

  @Test(arguments: [(0, HookOutcome.done), (1, .retry), (3, .needsRebuild), (5, .refused), (6, .refused), (77, .retry)])
  func `say by their exit status how it went, and by their last lines why`(status: Int, outcome: HookOutcome) throws {
    let hooks = try hooks("echo early; echo the disk is full >&2; exit \(status)", hasCopies: true)
    let result = hooks.run(.follow(node("n2")), HookContext())
    #expect(result.outcome == outcome)
    #expect(result.reason == (status == 0 ? "" : "early the disk is full"))
  }

  @Test func `that hang are killed with everything that they started`() throws {
    // The child has a group of its own.
    let hooks = try hooks(
      "echo waits; setsid sleep 600 & echo $! > \(folder)/out; wait", timeout: .milliseconds(700))
    let result = hooks.run(.demote, HookContext())
    #expect(result.outcome == .retry && result.reason.hasSuffix("demote took longer than 700 ms and was killed: waits"))
    let pid = try #require(try written().first)
    // It stays for a moment until somebody has reaped it.
    func isDead() -> Bool {
      (try? String(contentsOfFile: "/proc/\(pid)/stat", encoding: .utf8))?.contains(") Z ") ?? true
    }
    for _ in 0..<200 where !isDead() { usleep(10_000) }
    #expect(isDead())
  }

  @Test func `are ended at once where something more urgent comes`() async throws {
    let hooks = try hooks("touch \(folder)/out; exec sleep 600", timeout: .seconds(60))
    let result = Task.detached { hooks.run(.promote(term), HookContext()) }
    while !FileManager.default.fileExists(atPath: folder + "/out") { try await Task.sleep(for: .milliseconds(5)) }
    let began = Clock.monotonic
    hooks.interrupt()
    #expect(await result.value.outcome == .retry)
    #expect(Clock.monotonic - began < .seconds(20))
  }

  @Test func `without data need no words to say that they run`() throws {
    let hooks = try hooks("[ $1 != check ] || [ ! -e \(folder)/broken ] || { echo it died >&2; exit 1; }")
    func look() throws -> CopyReport { try #require(hooks.run(.check, HookContext()).report) }
    #expect(try look() == CopyReport(role: .follower, history: .withoutData()))
    #expect(hooks.run(.follow(node("n2")), HookContext()).outcome == .done, "there is no program for it")
    _ = hooks.run(.promote(term), HookContext())
    #expect(try look() == CopyReport(role: .leader, history: .withoutData(term)))
    try "".write(toFile: folder + "/broken", atomically: true, encoding: .utf8)
    let broken = try look()
    #expect(broken.role == .stopped && !broken.isFit && broken.reason == "it died")
    _ = hooks.run(.demote, HookContext())
    #expect(try look().role == .follower)
  }

  @Test func `print in a few words what a copy holds`() throws {
    let hooks = try hooks(
      "echo noise >&2; echo '{\"role\":\"follower\",\"position\":4711,\"history\":\"5.n1@0 7.n2@90\"}'", hasCopies: true
    )
    let report = try #require(hooks.run(.check, HookContext()).report)
    #expect(report.role == .follower && report.isFit && report.reason.isEmpty)
    #expect(
      report.history
        == History(
          identity: "", stretches: [Stretch(term: Term("5.n1"), start: 0), Stretch(term: Term("7.n2"), start: 90)],
          end: 4711))
  }

  @Test(arguments: [
    ("", "must print the replica's state, such as {\"role\":\"follower\",\"position\":0}"),
    ("echo '{}'", "printed an invalid report: 'role' is missing"),
    (
      "echo '{\"role\":\"boss\"}'",
      "printed an invalid report: 'role' must be leader, follower, stopped or none, not 'boss'"
    ),
    (
      "echo '{\"role\":\"leader\",\"position\":1,\"history\":\"x\"}'",
      "printed an invalid report: 'x' in 'history' is not TERM@POSITION, such as 5.n1@0"
    ),
  ]) func `are told what is wrong with what they print`(script: String, reason: String) throws {
    let result = try hooks(script, hasCopies: true).run(.check, HookContext())
    #expect(result.outcome != .done && result.reason.hasSuffix("/hook check` \(reason)"), "\(result.reason)")
  }

  @Test func `that are not there are named`() throws {
    let hooks = try hooks("")
    try FileManager.default.removeItem(atPath: folder + "/hook")
    let result = hooks.run(.check, HookContext())
    #expect(result.outcome == .retry && result.reason == "cannot start \(folder)/hook: no such file or directory")
  }
}
