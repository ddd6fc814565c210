// `reach: {program: PATH}`: the operator's program says where a VIP points, and moves it.

internal import Cloud
internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

final class ReachProgram: CloudAPI {
  static let readTimeout = TimeSpan.seconds(20)
  private static let writeTimeout = TimeSpan.seconds(60)
  /// Only the end of longer output is kept.
  private static let keptByteCount = 1_024
  /// EX_NOPERM of sysexits.h.
  private static let denied = ProcessEnding.exited(77)

  private let path: String
  private let environment: ProgramEnvironment
  private let members: [MemberConfiguration]
  private let runs = Atomic(0)

  init(_ path: String, environment: ProgramEnvironment, members: [MemberConfiguration]) {
    (self.path, self.environment, self.members) = (path, environment, members)
  }

  var suspects: Set<NodeName> { [] }
  var requestCount: Int { runs.load(ordering: .relaxed) }

  func read(_ vips: [VIPConfiguration]) -> Listing {
    vips.reduce(into: [:]) { $0[$1.name] = run("where", $1, within: Self.readTimeout) { true }.map(placement) }
  }

  func take(_ vip: VIPConfiguration, while holds: () -> Bool) -> Result<WriteProgress, CloudError> {
    guard holds() else { return .failure(CloudError(.unavailable, "this node no longer holds VIP \(vip.name)")) }
    return run("take", vip, within: Self.writeTimeout, while: holds).map { _ in .finished }
  }

  /// The program's `take` leaves no action running.
  func poll(_ vip: VIPConfiguration, actions: [String]) -> Result<WriteProgress, CloudError> { .success(.finished) }

  func inspect(_ vips: [VIPConfiguration]) -> [String: CloudError]? { [:] }

  private func placement(_ output: [UInt8]) -> Placement {
    let words = output.split { $0 <= 32 }.map { String(decoding: $0.prefix(64), as: UTF8.self) }
    var placement = Placement(hasGaps: words.isEmpty)
    for word in words {
      let address = IPAddress(word)
      if let member = members.first(where: { $0.name.text == word || $0.addresses.contains { $0 == address } }) {
        placement.members.insert(member.name)
      } else {
        placement.strangers.insert(word)
      }
    }
    return placement
  }

  private func run(_ verb: String, _ vip: VIPConfiguration, within timeout: TimeSpan, while goesOn: () -> Bool)
    -> Result<[UInt8], CloudError>
  {
    runs.add(1, ordering: .relaxed)
    if let fault = Files.faultOfProgram(path) ?? environment.refusal(ofHook: path) {
      return .failure(CloudError(.misconfigured, "\(path) cannot run: \(fault)"))
    }
    let addresses = vip.addresses.map(\.address.description).joined(separator: " ")
    // The clouds' command-line tools find their credentials below HOME.
    let variables = [
      "HOME=/root", "AFLOAT_VIP=\(vip.name)", "AFLOAT_ADDRESSES=\(addresses)", "AFLOAT_INTERFACE=\(vip.interface)",
    ]
    var printed: [ChildRun.Stream: [UInt8]] = [:]
    do throws(SystemError) {
      let child = ChildRun(
        try Program(path, arguments: [verb], environment: environment.variables + variables, errorsApart: true))
      let outcome = try child.wait(
        until: Clock.monotonic + timeout, checkInterval: .milliseconds(50),
        output: { bytes, stream in printed[stream] = ((printed[stream] ?? []) + bytes).suffix(Self.keptByteCount) },
        while: goesOn)
      guard case .ended(let ending) = outcome else {
        child.kill(within: .seconds(1))
        return .failure(
          CloudError(.unknown, "`\(path) \(verb)` did not finish within \(timeout.milliseconds / 1_000) s"))
      }
      if ending == .exited(0) { return .success(printed[.output] ?? []) }
      let line = printed[.errors]?.split { $0 < 32 }.last.map { ": " + String(decoding: $0.prefix(200), as: UTF8.self) }
      let message = "`\(path) \(verb)` ended with \(ending.words)\(line ?? "")"
      return .failure(CloudError(ending == Self.denied ? .denied : .unavailable, message))
    } catch { return .failure(CloudError(.unavailable, "\(error)")) }
  }
}
