// Everything in which the kinds of services differ on the agent's side. Each kind has one type in this file.

internal import APIModel
internal import AgentKit
package import Control
internal import FoundationEssentials
internal import Kernel
package import Primitives
package import Services
internal import Synchronization

protocol ServiceKind: Sendable {
  /// Each start of the leader leaves a mark in the data.
  var marksEachStart: Bool { get }
  /// `afloat service NAME restart` works.
  var canRestart: Bool { get }
  /// Positions are bytes, so their difference is a lag.
  var countsBytes: Bool { get }
  /// The changes that would not work on this node. May block for seconds.
  /// - Parameter failing: the kind for a change after which the service would not run.
  func risks(
    of service: ServiceConfiguration, since old: ServiceConfiguration?, failing: RiskKind,
    _ cluster: ElectorConfiguration
  )
    -> [Risk]

  func makeHooks(_ service: ServiceConfiguration, _ members: [MemberConfiguration], _ context: FeatureContext) throws
    -> any ServiceHooks
}

extension ServiceKind {
  fileprivate static var remedy: String { "correct the file" }
}

extension ServiceConfiguration.Kind {
  var traits: any ServiceKind {
    switch self {
    case .postgresql: PostgreSQLKind()
    case .unit: UnitKind()
    case .run: ProgramKind()
    }
  }
}

/// The programs behind `ProgramHooks`.
package protocol HookProgram: Sendable {
  /// One process takes all calls, and so keeps its connections.
  var staysRunning: Bool { get }
  /// Nil for a hook that the service does not have.
  func path(of hook: String) -> String?
  /// Besides those that every hook gets.
  func variables(_ context: HookContext) -> [String]
  func findings(in output: [UInt8]) -> DatabaseFindings?
}

extension ProgramHooks.Surroundings {
  fileprivate init(_ members: [MemberConfiguration], _ context: FeatureContext) {
    self.init(
      environment: context.plan.programEnvironment,
      members: Dictionary(uniqueKeysWithValues: members.map { ($0.name, "\($0.address)") }),
      runFolder: context.runDirectory)
  }
}

// MARK: kind: unit

private struct UnitKind: ServiceKind {
  let marksEachStart = false
  let canRestart = false
  let countsBytes = false

  func makeHooks(_ service: ServiceConfiguration, _ members: [MemberConfiguration], _ context: FeatureContext) throws
    -> any ServiceHooks
  { try UnitHooks(service, runFolder: context.runDirectory) }

  func risks(
    of service: ServiceConfiguration, since old: ServiceConfiguration?, failing: RiskKind,
    _ cluster: ElectorConfiguration
  )
    -> [Risk]
  {
    let added: [String] = service.units.filter { old?.units.contains($0) != true }
    guard !added.isEmpty, let runner: ServiceProgramRunner = try? ServiceProgramRunner() else { return [] }
    let states: [UnitState]? = try? Systemd(path: "/usr/bin/systemctl", runner: runner).look(
      at: added, within: .seconds(3))
    return (states ?? []).compactMap(\.reasonNotToStart).map { Risk(failing, $0, remedy: Self.remedy) }
  }
}

// MARK: kind: run

private struct ProgramKind: ServiceKind {
  let marksEachStart = false
  let canRestart = false
  let countsBytes = false

  func makeHooks(_ service: ServiceConfiguration, _ members: [MemberConfiguration], _ context: FeatureContext) throws
    -> any ServiceHooks
  { try ProgramHooks(service, OperatorPrograms(service), .init(members, context)) }

  /// Every reload refuses a missing program.
  func risks(
    of service: ServiceConfiguration, since old: ServiceConfiguration?, failing: RiskKind,
    _ cluster: ElectorConfiguration
  )
    -> [Risk]
  { [] }
}

package struct OperatorPrograms: HookProgram {
  package let staysRunning = false
  private let service: ServiceConfiguration

  package init(_ service: ServiceConfiguration) { self.service = service }

  package func path(of hook: String) -> String? {
    switch hook {
    case "check": service.programs?.check
    case "promote": service.programs?.promote
    case "demote": service.programs?.demote
    case "follow": service.programs?.follow
    case "sync": service.programs?.sync
    case "rebuild": service.programs?.rebuild
    default: nil
    }
  }

  package func variables(_ context: HookContext) -> [String] { [] }
  package func findings(in output: [UInt8]) -> DatabaseFindings? { nil }
}

// MARK: kind: postgresql

private struct PostgreSQLKind: ServiceKind {
  let marksEachStart = true
  let canRestart = true
  let countsBytes = true

  func risks(
    of service: ServiceConfiguration, since old: ServiceConfiguration?, failing: RiskKind,
    _ cluster: ElectorConfiguration
  )
    -> [Risk]
  {
    let members: [String] = cluster.members.filter { $0.role == .voter }.map { "\($0.name)=\($0.address)" }
    let own: [String] = [
      "AFLOAT_MEMBERS=\(members.joined(separator: ","))",
      "AFLOAT_SETTINGS=\(service.postgresql.settings.joined(separator: "\n"))",
    ]
    let environment: [String] = ManagedClusters.environment(of: service.cluster).filter {
      !$0.hasPrefix("AFLOAT_MEMBERS=")
    }
    let review: HookAnswer = PostgreSQLCommand.runApart("review", environment: environment + own)
    let check: ChangeCheck = ChangeCheck(service, since: old, review: review)
    return check.errors.map { Risk(failing, $0, remedy: Self.remedy) }
      + check.warnings.map { Risk(.serviceUnready, $0, remedy: Self.remedy) }
      + [check.obstacle].compactMap(\.self).map { Risk(.serviceBroken, $0) }
  }

  func makeHooks(_ service: ServiceConfiguration, _ members: [MemberConfiguration], _ context: FeatureContext) throws
    -> any ServiceHooks
  {
    // Under this name the agent's own program is the hooks.
    let path = "\(context.runDirectory)/\(PostgreSQLCommand.programName)"
    try Files.link(path, to: try PostgreSQLWorker.program)
    let witnesses: [String] = members.filter { $0.role != .voter }.flatMap(\.addresses).map { "\($0)" }
    var program = PostgreSQLProgram(service, path: path, witnesses: witnesses, founder: members.first?.name)
    // Between sites, release 0.3.0 requires TLS too.
    if let cluster: Cluster = context.cluster, members.allSatisfy({ $0.site == nil }) {
      program.membersWithoutTLS = { cluster.membersWithoutTLS(in: service.name) }
    }
    // PostgreSQL keeps its log for each member that it knows.
    return try ProgramHooks(
      service, program, .init(members.filter { $0.role == .voter }, context), runner: Self.runner(for: service))
  }

  private struct SharedRunner: Sendable {
    weak var runner: ServiceProgramRunner?
  }
  private static let runners: Mutex<[String: SharedRunner]> = Mutex([:])

  /// The hooks' process outlasts a reload, so the checks of a healthy leader never wait for systemd.
  private static func runner(for service: ServiceConfiguration) throws -> ServiceProgramRunner {
    try runners.withLock { runners in
      let key: String = "\(service.name) \(service.cluster)"
      let runner: ServiceProgramRunner = try runners[key]?.runner ?? ServiceProgramRunner()
      runners = runners.filter { $0.value.runner != nil }
      runners[key] = SharedRunner(runner: runner)
      return runner
    }
  }
}

package struct PostgreSQLProgram: HookProgram {
  package let staysRunning = true
  private let service: ServiceConfiguration
  private let path: String
  private let witnesses: [String]
  private let founder: NodeName?
  var membersWithoutTLS: @Sendable () -> [NodeName] = { [] }

  package init(_ service: ServiceConfiguration, path: String, witnesses: [String] = [], founder: NodeName? = nil) {
    self.founder = founder
    self.service = service
    self.path = path
    self.witnesses = witnesses
  }

  package func path(of hook: String) -> String? { path }
  package func findings(in output: [UInt8]) -> DatabaseFindings? {
    try? JSONDecoder().decode(DatabaseFindings.self, from: Data(output))
  }

  package func variables(_ context: HookContext) -> [String] {
    let flags = [
      ("PAUSED", context.isPaused), ("LEADING", context.isLeading), ("REINIT", context.isReinit),
      ("DISCARD", context.mayDiscard), ("FENCED", context.isFenced),
    ]
    var all = flags.map { "AFLOAT_\($0)=\($1 ? "yes" : "no")" }
    all += [
      "AFLOAT_CLUSTER=\(service.cluster)", "AFLOAT_SECRET=\(context.secret)", "AFLOAT_TRANSFER=\(context.transfer)",
      "AFLOAT_LOSS_ACCEPTED=\(context.lossAccepted?.description ?? "")",
      "AFLOAT_FIRST_TERM=\(context.firstTerm?.description ?? "")",
      "AFLOAT_WITNESSES=\(witnesses.joined(separator: ","))", "AFLOAT_VIP=\(service.vip ?? "")",
      "AFLOAT_FOUNDER=\(founder?.text ?? "")",
      "AFLOAT_PORTS=\(service.ports.map(String.init).joined(separator: ","))",
      "AFLOAT_SETTINGS=\(service.postgresql.settings.joined(separator: "\n"))",
      "AFLOAT_WITHOUT_TLS=\(membersWithoutTLS().map(\.text).joined(separator: ","))",
      "AFLOAT_HBA=\(service.postgresql.hba.joined(separator: "\n"))",
      "AFLOAT_HBA_LAST=\((service.postgresql.hbaLast ?? []).joined(separator: "\n"))",
    ]
    return all
  }
}
