// The ways in which one machine does not fit the configuration that all members share.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct HostReport: Codable, Sendable {
  /// A report leaves further entries of each list out.
  static let maximumCount = 8

  /// Of the configuration that was examined.
  let digest: UInt64
  var conditions: [Condition] = []
  /// Listeners' addresses that belong to no VIP, to no entry of `cluster.members`, and not to this machine.
  let foreignAddresses: [IPAddress]
  /// A hash of the users in force.
  let passwords: UInt64
  /// The ID of the installed version, or "" without one. Nil during a trial, and just after the users have changed.
  var settledVersion: String?
  /// A short hash of the API tokens that `apply` distributes.
  var tokens: UInt16?
  /// The static routes at VIPs whose roots the balancer cannot read. Nil on a member that holds no VIPs.
  var rootlessRoutes: [String]?
  var files: FileDrift.Report?
  var unappliedConfiguration: Condition?
  /// See `BalancerStatus.failingServers`. Only a member with clients notices them.
  var failingServers: [String: String]?
  var errorFindings: [ErrorFinding]?

  /// Waits for the disk.
  init(of node: NodeName, _ configuration: Configuration) {
    digest = configuration.digest
    let files = configuration.listeners.flatMap(\.routes).compactMap { $0.auth?.passwords }
    passwords = files.reduce(0) { $0 &* 31 &+ $1.digest }
    var foreign = Set(
      configuration.listeners.flatMap(\.bind).map(\.address).filter { !$0.isUnspecified && !$0.isLoopback })
    foreign.subtract(configuration.vips.flatMap(\.addresses).map(\.address))
    foreign.subtract((configuration.cluster?.members ?? []).flatMap(\.addresses))
    if !foreign.isEmpty { foreign.subtract(NetlinkConnection.ownAddresses()) }
    foreignAddresses = Array(foreign.sorted().prefix(Self.maximumCount))
    guard configuration.mayHoldVIPs(node) else { return }
    let vips = configuration.vips.flatMap(\.addresses).map(\.address)
    let listeners = configuration.listeners.filter { $0.bind.contains { vips.contains(where: $0.address.receives) } }
    rootlessRoutes = listeners.flatMap(\.routes).filter { route in
      if case .files(let root, _) = route.action { Files.faultOfServedFolder(root) != nil } else { false }
    }.prefix(Self.maximumCount).map(\.name)
    for problem in configuration.folderWarnings(Files.faultOfServedFolder).prefix(Self.maximumCount) {
      conditions.append(Condition(.hostProblem, .node(node.text), "on \(node), \(problem)"))
    }
    for path in Set(configuration.vips.compactMap(\.onChange)).sorted() where conditions.count < Self.maximumCount {
      guard let fault = Files.faultOfProgram(path) else { continue }
      conditions.append(
        Condition(
          .configurationWarning, .node(node.text), "\(node) cannot run the on_change hook \(path): \(fault)"))
    }
  }
}
