// The program `afloat-postgresql`: one hook for each run, or with `serve` one for each line of its input.

internal import FoundationEssentials
internal import Kernel
internal import PostgreSQL
internal import Primitives
internal import Services

enum PostgreSQLCommand {
  static let programName: String = "afloat-postgresql"
  private static let usage: String = """
    usage: afloat-postgresql check | promote | demote | follow LEADER | sync NUMBER REPLICA… | rebuild LEADER | restart
    The agent runs this, and sets AFLOAT_NODE, AFLOAT_MEMBERS, AFLOAT_CLUSTER, AFLOAT_TERM and AFLOAT_SECRET.
    Exit status: 0 done, 1 try again, 3 rebuild first, 5 not possible on this node, 6 not possible on any node.

    """
  /// The package's script makes this file before it stops the agent for the last time.
  static let uninstallMark: String = "/run/afloat-postgresql.uninstall"

  /// Nil if the arguments are those of another program. Otherwise the exit status.
  static func run(_ arguments: [String]) -> Int32? {
    var words: [String] = Array(arguments.dropFirst())
    if words == [PostgreSQLWorker.command] { return PostgreSQLHooks.serve() }
    if words.first == programName {
      words.removeFirst()
    } else if arguments.first?.hasSuffix("/\(programName)") != true {
      return nil
    }
    guard let hook: String = words.first, hook != "--help", hook != "-h" else {
      Terminal.write(usage)
      return words.isEmpty ? 6 : 0
    }
    if hook == HookCall.command { return serve() }
    if words == ["after-stop"] { return afterStop() }
    if words == ["uninstall"] { return runEverywhere("release") }
    let variables: [String] = ((try? Files.read("/proc/self/environ")) ?? []).split(separator: 0).map {
      String(decoding: $0, as: UTF8.self)
    }
    let answer: HookAnswer = runOnce(HookCall(words: words, environment: variables.filter { $0.hasPrefix("AFLOAT_") }))
    if !answer.output.isEmpty { Terminal.write(answer.output + "\n") }
    if !answer.reason.isEmpty { Terminal.write(answer.reason + "\n", toError: true) }
    return answer.status
  }

  /// Runs a hook from inside the agent, with a time limit.
  static func runApart(_ hook: String, environment: [String]) -> HookAnswer {
    let end: ServiceProgramEnd? = (try? ServiceProgramRunner())?.run(
      "/proc/self/exe", [programName, hook], environment: environment, within: .seconds(8), keepsOutput: true)
    let (isGood, said) = (end?.isGood == true, end?.lines.joined(separator: " ") ?? "")
    return HookAnswer(
      status: isGood ? 0 : 1, output: String(decoding: end?.output.dropLast() ?? [], as: UTF8.self),
      reason: isGood || !said.isEmpty ? said : "the hook \(hook) of PostgreSQL did not finish")
  }

  /// systemd runs this after each end of the agent. After a crash or for a restart, the next agent takes the primary over.
  private static func afterStop() -> Int32 {
    guard !ManagedClusters.all.isEmpty, !Files.exists(uninstallMark),
      PostgreSQLUnit.pendingJob(of: "afloat.service") == "stop"
    else { return 0 }
    return runEverywhere("halt")
  }

  private static func runEverywhere(_ hook: String) -> Int32 {
    let answers: [HookAnswer] = ManagedClusters.all.map {
      runApart(hook, environment: ManagedClusters.environment(of: $0))
    }
    for answer in answers where !answer.reason.isEmpty { Terminal.write("afloat: \(answer.reason)\n", toError: true) }
    return answers.map(\.status).max() ?? 0
  }

  private static func runOnce(_ call: HookCall) -> HookAnswer {
    defer { forgetIfReleased(call) }
    do throws(HookEnd) {
      let worker: PostgreSQLWorker = try PostgreSQLWorker(cluster: cluster(of: call), isAgents: false)
      defer { worker.finish() }
      guard let line: Data = try? JSONEncoder().encode(call), let response: [UInt8] = worker.call(Array(line)),
        let answer: HookAnswer = try? JSONDecoder().decode(HookAnswer.self, from: Data(response))
      else { throw ended }
      return answer
    } catch { return HookAnswer(status: error.status, reason: error.reason) }
  }

  /// Answers the agent's calls until it closes the input.
  private static func serve() -> Int32 {
    var worker: PostgreSQLWorker?
    while let line: [UInt8] = readLine().map({ Array($0.utf8) }) {
      var response: [UInt8]
      do throws(HookEnd) {
        guard let call: HookCall = try? JSONDecoder().decode(HookCall.self, from: Data(line)) else { return 6 }
        defer { forgetIfReleased(call) }
        if worker?.hasEnded != false {
          worker = try PostgreSQLWorker(cluster: cluster(of: call), isAgents: true)
        }
        guard let answer: [UInt8] = worker?.call(line) else { throw ended }
        response = answer
        // The service may come back before this process has ended.
        if call.words == ["release"] { worker = nil }
      } catch {
        worker = nil
        response = Array((try? JSONEncoder().encode(HookAnswer(status: error.status, reason: error.reason))) ?? Data())
      }
      Terminal.write(String(decoding: response, as: UTF8.self) + "\n")
    }
    return 0
  }

  private static func forgetIfReleased(_ call: HookCall) {
    guard call.words == ["release"], let name: String = try? cluster(of: call), ManagedClusters.all.contains(name)
    else { return }
    ManagedClusters.remove(name)
  }

  private static var ended: HookEnd {
    .tryAgain("the hooks' process has ended: see journalctl -u 'afloat-postgresql-*'")
  }

  private static func cluster(of call: HookCall) throws(HookEnd) -> String {
    let name: String = "AFLOAT_CLUSTER="
    guard let pair: String = call.environment.last(where: { $0.hasPrefix(name) }) else {
      throw .nowhere("AFLOAT_CLUSTER is not set: this program is meant to be run by the agent")
    }
    return String(pair.dropFirst(name.count))
  }
}
