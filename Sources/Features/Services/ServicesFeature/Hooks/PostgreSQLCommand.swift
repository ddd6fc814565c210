// The program `afloat-postgresql`: one hook for each run, or with `serve` one for each line of its input.

internal import FoundationEssentials
internal import Glibc
internal import Kernel
internal import PostgreSQL
internal import Services

enum PostgreSQLCommand {
  static let programName: String = "afloat-postgresql"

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
      Terminal.write(PostgreSQLHooks.usage)
      return words.isEmpty ? 6 : 0
    }
    if hook == HookCall.command { return serve() }
    let answer: HookAnswer = runOnce(words)
    if !answer.output.isEmpty { Terminal.write(answer.output + "\n") }
    if !answer.reason.isEmpty { Terminal.write(answer.reason + "\n", toError: true) }
    return answer.status
  }

  private static func runOnce(_ words: [String]) -> HookAnswer {
    let variables: [String] = PostgreSQLHooks.variables.compactMap { name in
      getenv(name).map { "\(name)=\(String(cString: $0))" }
    }
    let call: HookCall = HookCall(words: words, environment: variables)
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
        if worker?.hasEnded != false {
          guard let call: HookCall = try? JSONDecoder().decode(HookCall.self, from: Data(line)) else { return 6 }
          worker = try PostgreSQLWorker(cluster: cluster(of: call), isAgents: true)
        }
        guard let answer: [UInt8] = worker?.call(line) else { throw ended }
        response = answer
      } catch {
        worker = nil
        response = Array((try? JSONEncoder().encode(HookAnswer(status: error.status, reason: error.reason))) ?? Data())
      }
      Terminal.write(String(decoding: response, as: UTF8.self) + "\n")
    }
    return 0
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
