// Outside a pause, a service's units start only on its leader. The agent lists them in a file, and the package's generator gives
// each a condition, also at boot. The generator leaves with the package or a downgrade, and the conditions with it.

internal import AgentKit
internal import Control
internal import Dispatch
internal import Intents
internal import Kernel
internal import Logging
internal import Primitives
internal import Settings
internal import Synchronization

final class UnitGuard: AgentPart {
  /// The generator's name for its files.
  static let dropIn: String = "afloat-leader.conf"
  /// A generator runs before /var is mounted. Each line has a unit, and a pattern of the files that permit its start.
  private static let list: String = "/etc/afloat/.guarded-units"
  /// A unit may get further parts at any time.
  private static let interval: TimeSpan = .seconds(30)
  private static let timeout: TimeSpan = .seconds(60)

  private struct State {
    var services: [ServiceConfiguration] = []
    var dueAt: Instant = Instant(nanoseconds: .min)
    var isUpdating: Bool = false
    /// systemd has not read the present list.
    var needsReload: Bool = false
    var error: String?
  }

  private let context: FeatureContext
  private let roster: ServiceRoster
  private let state: Mutex<State> = Mutex(State())
  private let queue: DispatchQueue = DispatchQueue(label: "guard of units")

  init(_ context: FeatureContext, roster: ServiceRoster) { (self.context, self.roster) = (context, roster) }

  func start(_ agent: any RunningAgent) { updateIfDue(context.cluster == nil ? [] : roster.lists.all) }

  func step(_ step: inout ClusterStep) {
    let services: [ServiceConfiguration] = roster.lists.all
    for service in services where service.kind == .unit {
      mark(of: service).setPaused(step.intents.pauses[service.name] != nil)
    }
    updateIfDue(services)
  }

  private func mark(of service: ServiceConfiguration) -> ServiceMark {
    ServiceMark(service: service.name, runFolder: context.runDirectory)
  }

  private func updateIfDue(_ all: [ServiceConfiguration]) {
    let services: [ServiceConfiguration] = all.filter { $0.kind == .unit }
    let isDue: Bool = state.withLock { state in
      guard !state.isUpdating, services != state.services || Clock.monotonic >= state.dueAt else { return false }
      (state.services, state.isUpdating) = (services, true)
      return true
    }
    guard isDue else { return }
    queue.async { [self] in
      var failure: String?
      // The list belongs to the package's agent, and any other agent leaves it alone.
      do { if Sandbox.isInForce { try update(services) } } catch {
        failure = (error as? UnitFailure)?.reason ?? "\(error)"
      }
      let isNew: Bool = state.withLock { state in
        state.dueAt = services.isEmpty && failure == nil ? .distantFuture : Clock.monotonic + Self.interval
        state.isUpdating = false
        return exchange(&state.error, with: failure) != failure
      }
      if isNew, let failure { context.logger.warning("cannot restrict the start of units to the leader: \(failure)") }
    }
  }

  private func update(_ services: [ServiceConfiguration]) throws {
    // A witness's units of the same names are its own, unless it was a voter once.
    guard context.cluster?.plan.cluster.isVoter == true || Files.exists(Self.list) || state.withLock({ $0.needsReload })
    else { return }
    let systemd: Systemd = Systemd(path: "/usr/bin/systemctl", runner: try ServiceProgramRunner())
    var text: String = ""
    for service in services {
      for unit in try Set(service.units.flatMap { try Self.parts(of: $0, systemd) }).sorted() {
        text += "\(unit) \(mark(of: service).permitPattern)\n"
      }
    }
    if try Files.readIfThere(Self.list) ?? [] != Array(text.utf8) {
      if text.isEmpty { try Files.remove(Self.list) } else { try Files.replace(Self.list, with: Array(text.utf8)) }
      state.withLock { $0.needsReload = true }
    }
    guard state.withLock({ $0.needsReload }) else { return }
    try systemd.run(["daemon-reload"], until: Clock.monotonic + Self.timeout)
    state.withLock { $0.needsReload = false }
  }

  /// The unit, and those that both start and stop with it. systemd starts a target's services even if the target's condition fails.
  private static func parts(of unit: String, _ systemd: Systemd) throws -> Set<String> {
    let group: [UnitState] = try systemd.stopGroup(of: unit, within: timeout)
    // Other units may need one that only stops when unneeded.
    let stopped: Set<String> = Set(group.flatMap(\.stopped))
    var parts: Set<String> = [unit]
    for _ in group {
      parts.formUnion(stopped.intersection(group.filter { parts.contains($0.name) }.flatMap(\.started)))
    }
    return parts
  }
}
