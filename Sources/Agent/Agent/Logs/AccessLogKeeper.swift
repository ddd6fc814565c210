// The access log's file: opened by the agent, which has the power to, and handed to the balancer. It is opened anew soon after
// somebody has renamed or removed it, or by the next reload, so that a rotation needs no signal.

internal import APIModel
package import AgentKit
internal import Control
internal import Kernel
internal import Logging
internal import ServiceLifecycle
internal import Settings
internal import Synchronization

/// What the balancer writes to; open for as long as somebody holds it.
package final class OpenedLog: Sendable {
  let file: FileDescriptor
  /// Nil for standard output.
  let identity: FileIdentity?

  init(_ file: consuming FileDescriptor, isFile: Bool) {
    identity = isFile ? FileIdentity(of: file) : nil
    self.file = file
  }
}

package final class AccessLogKeeper: AgentPart {
  /// Between two looks whether the file is still the one that its path leads to.
  private static let lookInterval = Duration.seconds(2)

  private struct State {
    var target: AccessLogConfiguration.Target?
    var opened: OpenedLog?
    var failure: String?
  }
  private let state = Mutex(State())
  private let logger: Logger
  /// Hands a descriptor to the balancer, this one and later ones.
  private let hand: @Sendable (OpenedLog?) -> Void

  init(logger: Logger, hand: @escaping @Sendable (OpenedLog?) -> Void) {
    self.logger = logger
    self.hand = hand
  }

  package func contribute(to sources: inout APISources) {
    sources.warn(.accessLogFailing, .agent, state.withLock { $0.failure })
  }

  package func prepare(_ reload: inout Reload) throws -> PreparedReload? {
    guard !reload.needsRestart else { return nil }
    guard !reload.isCheck else {
      try tryLog(reload.configuration)
      return nil
    }
    let (target, opened) = (reload.configuration.log.access?.target, try openLog(reload.configuration))
    return PreparedReload(commit: { self.adopt(target, opened) })
  }

  /// The file that the path leads to now. One that is open already is kept, because opening it would wait for a frozen disk.
  private func openLog(_ configuration: Configuration) throws -> OpenedLog? {
    if case .file(let path) = configuration.log.access?.target, let opened: OpenedLog = state.withLock({ $0.opened }),
      let identity: FileIdentity = opened.identity, FileIdentity(path: path) == identity
    {
      return opened
    }
    do throws(SystemError) {
      return try Self.open(configuration.log.access?.target)
    } catch {
      throw Refusal(.conflict, "log.access: \(error)")
    }
  }

  /// As `openLog`, but no file is made.
  private func tryLog(_ configuration: Configuration) throws {
    guard case .file(let path) = configuration.log.access?.target, !Files.exists(path) else {
      _ = try openLog(configuration)
      return
    }
    let folder = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "./"
    if let fault = Files.faultOfFolder(folder) {
      throw Refusal(.conflict, "log.access: cannot open \(path): \(folder): \(fault)")
    }
  }

  /// Opens what lines go to; nil where that is not ours to open.
  private static func open(_ target: AccessLogConfiguration.Target?) throws(SystemError) -> OpenedLog? {
    switch target {
    case .file(let path): OpenedLog(try LogTarget.open(path), isFile: true)
    case .standardOutput: OpenedLog(try LogTarget.duplicateOutput(), isFile: false)
    case .syslog, .remote, nil: nil
    }
  }

  /// From now on this is the log.
  private func adopt(_ target: AccessLogConfiguration.Target?, _ opened: OpenedLog?) {
    state.withLock { $0 = State(target: target, opened: opened) }
    hand(opened)
  }

  /// At the start of the agent: what cannot be opened yet is tried again and again, since requests matter more than lines.
  func begin(_ target: AccessLogConfiguration.Target?) {
    state.withLock { $0.target = target }
    look()
  }

  /// Opens the file if it is not open, or is another one by now.
  func look() {
    let (target, opened) = state.withLock { ($0.target, $0.opened) }
    switch target {
    case nil, .syslog, .remote: return
    case .standardOutput: if opened != nil { return }
    case .file(let path): if let identity = opened?.identity, FileIdentity(path: path) == identity { return }
    }
    do throws(SystemError) {
      let next = try Self.open(target)
      let isCurrent = state.withLock { state in
        guard state.target == target else { return false }
        state.opened = next
        state.failure = nil
        return true
      }
      if isCurrent { hand(next) }
    } catch {
      let words = "the access log is not being written: \(error)"
      let isNew = state.withLock { state in
        // A reload may have had another idea meanwhile.
        guard state.target == target, state.failure != words else { return false }
        state.failure = words
        return true
      }
      if isNew { logger.error("\(words)") }
    }
  }

  package var outlastsChildren: Bool { true }

  package func run(_ agent: any RunningAgent) async throws {
    await cancelWhenGracefulShutdown {
      while (try? await Task.sleep(untilPollEvery: Self.lookInterval)) != nil { self.look() }
    }
  }
}
