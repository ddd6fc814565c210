// The checks that may block, and so run on a thread of their own.

internal import Control
internal import Health
internal import Kernel
internal import Primitives

extension HealthProbe {
  /// For what was killed to end.
  private static let patience = TimeSpan.seconds(1)

  /// One process at a time and server: one that cannot even be killed stays the only one.
  mutating func start(_ path: String, _ now: Instant) -> CheckOutcome? {
    if let killed, !killed.run.isOver {
      if Clock.monotonic - killed.at < Self.patience { return .notMade(nil) }
      return .failure("script \(path) was killed but has not exited: it hangs in the kernel")
    }
    killed = nil
    if scripts.isStuck {
      let count = ScriptRuns.largestHangingCount
      return .notMade("\(count) check scripts were killed but have not exited: they hang in the kernel")
    }
    do throws(SystemError) {
      run = try scripts.start(path, environment: environment)
    } catch {
      return .notMade("script \(path) cannot be started: \(error.cause)")
    }
    started = now
    deadline = now + timeout
    return nil
  }

  /// A login ends by itself at its timeout, so an abandoned one holds up no later check.
  mutating func start(_ login: DatabaseLogin, _ now: Instant) -> CheckOutcome? {
    if scripts.isStuck { return .notMade("\(ScriptRuns.largestHangingCount) abandoned checks have not ended") }
    let endpoint: Endpoint = Endpoint(address: address.address, port: address.port)
    do throws(SystemError) {
      run = try scripts.start(LibraryLogin(login: login, endpoint: endpoint, timeout: timeout))
    } catch {
      return .notMade("cannot start a login: \(error.cause)")
    }
    (started, deadline) = (now, now + timeout)
    return nil
  }

  func outcome(_ run: ScriptRun, _ path: String, _ now: Instant) -> CheckOutcome? {
    guard let ending = run.ending else { return nil }
    let (script, said) = ("script \(path)", run.words)
    return switch ending {
    case .checked(let outcome): outcome
    case .ended(.exited(0)): .success("\(script) succeeded in \(Self.words(now - started))\(said)")
    case .ended(.exited(let status)): .failure("\(script) exited with \(status)\(said)")
    case .ended(let other): .failure("\(script) was killed by \(other.words)\(said)")
    case .notStarted(let error) where error.isShortage: .notMade("\(script) cannot be started: \(error.cause)")
    case .notStarted(let error): .failure("\(script) cannot be started: \(error.cause)")
    case .printedTooMuch: .failure("\(script) printed more than \(ScriptRun.largestOutputByteCount / 1024) KiB\(said)")
    }
  }
}
