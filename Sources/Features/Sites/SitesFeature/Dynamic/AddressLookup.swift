// Runs `dns.dynamic.lookup`, the operator's program that prints the site's public address. It blocks.

internal import Kernel
internal import Primitives
internal import Sites

enum AddressLookup: Sendable {
  case found(IPAddress)
  case failed(String)

  /// A program that takes longer is killed.
  private static let longestSeconds: Int64 = 5
  /// Further output is dropped.
  private static let outputByteCount = 256

  var address: IPAddress? { if case .found(let address) = self { address } else { nil } }

  static func run(_ path: String, family: IPAddress.Family, fixed: [IPAddress], environment: ProgramEnvironment)
    -> AddressLookup
  {
    if let fault = Files.faultOfProgram(path) ?? environment.refusal(ofHook: path) {
      return .failed("cannot run \(path): \(fault)")
    }
    var output: [UInt8] = []
    do {
      let child = ChildRun(try Program(path, environment: environment.variables, errorsApart: true))
      let outcome = try child.wait(
        until: Clock.monotonic + .seconds(longestSeconds),
        output: { bytes, stream in if stream == .output { output += bytes.prefix(outputByteCount - output.count) } })
      guard case .ended(let ending) = outcome else {
        child.kill(within: .seconds(2))
        return .failed("\(path) timed out after \(longestSeconds) s")
      }
      guard ending == .exited(0) else { return .failed("\(path) ended with \(ending.words)") }
    } catch { return .failed("\(error)") }
    let words = String(decoding: output, as: UTF8.self).split(whereSeparator: \.isWhitespace)
    guard words.count == 1, let address = IPAddress(words[0]), address.family == family
    else { return .failed("\(path) must print one public IPv\(family.rawValue) address, and nothing else") }
    guard address.suitsDynamicSite(beside: fixed) else {
      return .failed("\(path) prints \(address), which is not a public address of this site")
    }
    return .found(address)
  }
}
