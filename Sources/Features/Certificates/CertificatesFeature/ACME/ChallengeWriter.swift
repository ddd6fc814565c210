// Adds and removes one TXT record at a provider outside Afloat. Each call blocks, and has a time limit.

internal import Control
internal import DNSClient
internal import Kernel
internal import Primitives

struct ChallengeWriter: Sendable {
  /// A program that takes longer is killed.
  private static let longestSeconds: Int64 = 120
  /// Only the end of a program's output is kept.
  private static let keptOutputByteCount = 300
  private static let proxyVariables = ["http_proxy", "https_proxy", "all_proxy", "no_proxy"].flatMap {
    [$0, $0.uppercased()]
  }

  let user: String
  let environment: ProgramEnvironment
  let hosted: HostedChallenges

  /// Returns the cause of a failure.
  func write(_ record: ChallengeRecord, isAdded: Bool, at provider: DNSChallenge.Provider) -> String? {
    switch provider {
    case .update(let server, let keyFile):
      return ZoneUpdate.send(record, isAdded: isAdded, to: server, keyFile: keyFile, user: user)
    case .program(let path):
      do { return try run(path, isAdded ? "present" : "cleanup", record) } catch { return "\(error)" }
    case .hosted(let provider): return hosted.write(record, isAdded: isAdded, at: provider)
    case .sites: return nil
    }
  }

  private func run(_ path: String, _ action: String, _ record: ChallengeRecord) throws -> String? {
    if let fault = Files.faultOfProgram(path) ?? environment.refusal(ofHook: path) {
      return "cannot run \(path): \(fault)"
    }
    let proxies = Self.proxyVariables.compactMap { name in Terminal.environment(name).map { "\(name)=\($0)" } }
    let child = ChildRun(
      try Program(
        path, arguments: [action, record.name + ".", record.value],
        environment: environment.variables + proxies + ["AFLOAT_DNS_ZONE=\(record.zone)"]))
    var output: [UInt8] = []
    let outcome = try child.wait(
      until: Clock.monotonic + .seconds(Self.longestSeconds),
      output: { bytes, _ in output = (output + bytes).suffix(Self.keptOutputByteCount) })
    guard case .ended(let ending) = outcome else {
      child.kill(within: .seconds(2))
      return "`\(path) \(action)` timed out after \(Self.longestSeconds) s"
    }
    if ending == .exited(0) { return nil }
    let line = output.split(separator: 10).last.map { ": " + Sandbox.explained(String(decoding: $0, as: UTF8.self)) }
    return "`\(path) \(action)` ended with \(ending.words)\(line ?? "")"
  }
}
