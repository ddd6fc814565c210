// The agent's handle on sites. `SiteLoop` works on a thread of its own, which starts with the first plan.

internal import API
internal import APIModel
internal import Control
internal import Kernel
internal import Logging
internal import Primitives
internal import Synchronization

final class SiteKeeper: Sendable {
  /// A plan with its open sockets.
  struct Setup: Sendable {
    let plan: SitePlan
    let sockets: SiteSockets
  }

  let supervisor: Supervisor
  let wakeUp: WakeUp
  /// Signalled when the other sites should be asked ahead of time.
  let hurry: WakeUp
  let updater: ZoneUpdater
  let tenures: TenureStore
  private let setup = Mutex<Setup?>(nil)
  private let hasThread = Atomic(false)
  private let answers = Mutex<[Requirement.Kind: RequirementAnswer]>([:])
  private let failure = Mutex<String?>(nil)
  private let published = Mutex<APIDNS?>(nil)

  init(supervisor: Supervisor, directory: String) throws {
    tenures = TenureStore(directory: directory)
    self.supervisor = supervisor
    wakeUp = try WakeUp()
    hurry = try WakeUp()
    updater = ZoneUpdater(user: supervisor.plan.user, events: supervisor.events)
    supervisor.watchQuestions { [weak self] in self?.hurry.signal() }
  }

  /// Nil without `dns`.
  var shown: APIDNS? {
    get { published.withLock { $0 } }
    set { published.withLock { $0 = newValue } }
  }

  var warnings: [String] { [failure.withLock { $0 }, tenures.warning].compactMap(\.self) }

  var current: Setup? { setup.withLock { $0 } }

  /// Opens the new sockets of a plan, and changes nothing yet.
  func prepare(_ plan: SitePlan?) throws(SystemError) -> Setup? {
    guard let plan else { return nil }
    return Setup(plan: plan, sockets: try SiteSockets(plan, before: current?.sockets))
  }

  func take(_ next: Setup?) {
    let before = setup.withLock { exchange(&$0, with: next) }
    let served = next?.sockets.ofNameServer
    if before?.sockets.ofNameServer.raws != served?.raws { supervisor.post(.nameServer(served)) }
    wakeUp.signal()
    guard next != nil, !hasThread.exchange(true, ordering: .relaxed) else { return }
    failure.withLock { $0 = nil }
    let fail: @Sendable (any Error) -> Void = { [self] error in
      let words = "the link to the other sites has ended: \(error); a reload starts it again"
      supervisor.events.record("warning", subject: "sites", cause: words, level: .warning)
      failure.withLock { $0 = words }
      shown = nil
      hasThread.store(false, ordering: .relaxed)
    }
    do {
      try Threads.start("sites") { [self] in
        do { try SiteLoop(keeper: self).run() } catch { fail(error) }
      }
    } catch { fail(error) }
  }

  /// The latest results of scripts, files, processes and interfaces.
  var outside: [Requirement.Kind: RequirementAnswer] { answers.withLock { $0 } }

  func note(_ kind: Requirement.Kind, _ answer: RequirementAnswer) { answers.withLock { $0[kind] = answer } }
  func keepAnswers(of kinds: Set<Requirement.Kind>) { answers.withLock { $0 = $0.filter { kinds.contains($0.key) } } }
}
