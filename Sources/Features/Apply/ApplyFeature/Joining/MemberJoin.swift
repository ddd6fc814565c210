// The invited machine's side of `afloat join` for a member: it gets the keys and the files, and writes them.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import DebianPostgreSQL
internal import Kernel
internal import Primitives
internal import Settings
internal import TLS

struct MemberJoin {
  private static let connectTime = TimeSpan.seconds(5)
  /// Covers the joins that come first, and the commit.
  private static let responseTime = TimeSpan.seconds(120)

  private let order: JoinOrder
  private let directory: ConfigurationDirectory

  init(_ order: JoinOrder) throws {
    self.order = order
    do throws(SystemError) {
      try Files.makeDirectories(LoadedConfiguration.resolve(".", besides: order.configurationFile), mode: 0o755)
      try Files.makeDirectories(order.stateDirectory, mode: 0o700)
    } catch { throw StartFailure("\(error) (run as root)") }
    directory = ConfigurationDirectory(file: order.configurationFile, stateDirectory: order.stateDirectory)
    if let problem = Files.faultOfFolder(directory.root) {
      throw StartFailure("cannot write to \(directory.root): \(problem) (run as root)")
    }
  }

  private var invitationPath: String { order.stateDirectory + "/joined-by" }

  /// Returns the name of the cluster. Errors describe themselves for the operator.
  func run() throws -> String {
    guard let invitation = MemberInvitation(token: order.invitation), let endpoint = order.core.first else {
      throw StartFailure("the invitation is incomplete (copy the whole line printed by `afloat invite --member`)")
    }
    ApplyFeature.repair(file: order.configurationFile, stateDirectory: order.stateDirectory)
    if let cluster = try joinedCluster(invitation) { return cluster }
    Host.ignoreBrokenPipes()
    let line = try connect(to: endpoint, invitation)
    try line.send(.hello(name: order.name, networks: NetlinkConnection.ownNetworks(), level: .current))
    var bytes: [UInt8] = []
    for _ in 0..<BundleStore.Piece.maximumCount + 2 {
      switch try next(line) {
      case .offer(let binds, let files, let endpoints, let databases):
        if let missing = files.first(where: { $0.hasPrefix("/") && !Files.exists($0) }) {
          throw StartFailure(
            "cannot join: the cluster's configuration needs \(missing), which is missing on this machine (copy it here first)"
          )
        }
        for bind in binds where bind.address.isUnspecified {
          do { try ListeningSocket.checkIsFree(bind) } catch { throw StartFailure("cannot join: \(error.explained)") }
        }
        for database in databases ?? [] {
          if let obstacle = database.obstacle(among: InstalledCluster.all) {
            throw StartFailure("cannot join: \(obstacle)")
          }
        }
        if let endpoints, !endpoints.isEmpty { try testReach(of: endpoints, line) }
        try line.send(.ready)
      case .piece(let piece): bytes += piece.bytes
      case .welcome(let version, let key, let former):
        try FormerMembers(stateDirectory: order.stateDirectory).add(former ?? [])
        try Files.replace(invitationPath, with: Array(invitation.identity.utf8))
        return try install(bytes, version, key)
      case .refused(let message, let isFinal):
        throw isFinal ? StartFailure("cannot join: \(message)") : JoinPostponed("cannot join: \(message)")
      case .hello, .listening, .probed, .ready, .standing: break
      }
    }
    throw StartFailure("cannot join: the files sent by the inviting member exceed the size limit")
  }

  /// Nil for a machine without a file. The same join again changes nothing.
  private func joinedCluster(_ invitation: MemberInvitation) throws -> String? {
    guard !Files.exists("\(order.stateDirectory)/\(ZoneTerms.keyFile)") else {
      throw StartFailure(
        "this machine has already joined a cluster as a server (run `afloat leave` and `systemctl stop afloat` first)")
    }
    guard Files.exists(order.configurationFile) else { return nil }
    // A member that was removed while it was off still has its old file.
    let wasUsed = (try? Files.read(invitationPath, limit: 256))?.elementsEqual(invitation.identity.utf8) == true
    guard wasUsed || order.hasPeers,
      let cluster = (try? ConfigurationFiles.load(order.configurationFile) { _ in order.name })?.configuration.cluster,
      cluster.members.contains(where: { $0.name == order.name }),
      cluster.members.contains(where: { $0.name != order.name && order.core.map(\.address).contains($0.address) })
    else { throw StartFailure(refusalOfExistingFile) }
    return cluster.name
  }

  /// A member may hold VIPs, so the advice to stop it always names its condition. A clone has the file, but not the address.
  private var refusalOfExistingFile: String {
    let (file, own): (String, [IPAddress]) = (order.configurationFile, NetlinkConnection.ownAddresses())
    guard let bytes: [UInt8] = try? Files.read(file, limit: Configuration.maximumByteCount),
      let cluster: Configuration.Cluster = (try? Configuration.parse(bytes, file: file))?.cluster,
      let member: MemberConfiguration = cluster.members.first(where: { $0.addresses.contains(where: own.contains) })
    else { return "\(file) exists, and `afloat join` never overwrites it (stop the agent, and move the file away)" }
    let inviters: [IPAddress] = order.core.map(\.address)
    let inviter: NodeName? = cluster.members.first { $0.addresses.contains(where: inviters.contains) }?.name
    let startOver: String = "stop the agent, move \(file) away, and join again"
    let advice: String =
      if inviters.contains(where: own.contains) || inviter != nil && order.hasPeers {
        "run this command on the machine that you want to add"
      } else if let inviter {
        "start its agent, or run `afloat doctor` if it runs; only if `afloat members` on \(inviter) does not list "
          + "\(member.name), \(startOver)"
      } else if cluster.members.count > 1 {
        "to move it to another cluster, first run `afloat members remove \(member.name)` on another member of \(cluster.name)"
          + (order.hasPeers ? "" : "; only if it has been removed already, \(startOver)")
      } else {
        "it is the only member, so \(cluster.name) and its VIPs would end; only if you no longer need them, \(startOver)"
      }
    return "this machine is already member \(member.name) of \(cluster.name) (\(advice))"
  }

  private func connect(to endpoint: Endpoint, _ invitation: MemberInvitation) throws -> GuestLine {
    let unreachable = "is the member up, and does the firewall allow TCP port \(endpoint.port)?"
    let line: GuestLine
    do {
      line = try GuestLine(
        from: endpoint.address.family == .v4 ? .anyV4 : .anyV6, to: endpoint, try ChannelTLS(),
        identity: invitation.identity, key: invitation.key)
    } catch { throw JoinPostponed("cannot join: \(error)") }
    while Clock.monotonic < line.connection.startedAt + Self.connectTime {
      do {
        if try line.isEstablished() { return line }
      } catch  where line.connection.phase == .connecting {
        throw JoinPostponed("cannot join: \(error) (\(unreachable))")
      } catch {
        throw StartFailure(
          "cannot join: \(endpoint.address) does not know this invitation (invitations expire after ten minutes, and work only with the member that created them)"
        )
      }
      Terminal.pause(GuestLine.pollInterval)
    }
    throw JoinPostponed("cannot join: \(endpoint) does not respond (\(unreachable))")
  }

  private func testReach(of endpoints: [Endpoint], _ line: GuestLine) throws {
    let test: ReachTest
    do { test = try ReachTest(listeningOn: endpoints) } catch { throw JoinPostponed("cannot join: \(error.explained)") }
    try line.send(.listening)
    let response = try next(line)
    if case .refused(let message, _) = response { throw JoinPostponed("cannot join: \(message)") }
    guard case .probed(let hasConnected) = response, case let closed = test.closedPorts(hasConnected: hasConnected),
      !closed.isEmpty
    else { return }
    throw JoinPostponed(
      "cannot join: \(line.connection.address) cannot reach this machine at \(closed.joined(separator: " and ")) "
        + "(open TCP and UDP port \(endpoints[0].port) in the firewall for all members, and run afloat join again)")
  }

  private func next(_ line: GuestLine) throws -> GuestFrame {
    let deadline = Clock.monotonic + Self.responseTime
    while Clock.monotonic < deadline {
      do { if let frame = try line.poll() { return frame } } catch {
        throw JoinPostponed("the join was interrupted: \(error) (run afloat join again)")
      }
      Terminal.pause(GuestLine.pollInterval)
    }
    throw JoinPostponed("the inviting member stopped responding (run afloat join again)")
  }

  /// The configuration file counts only once the installer has finished, so an interrupted join can be repeated.
  private func install(_ bytes: [UInt8], _ version: Version, _ key: Bundle.File?) throws -> String {
    let store = BundleStore(stateDirectory: order.stateDirectory, keyDirectory: directory.root)
    try store.put(bytes)
    // A key from an earlier membership must open nothing on a witness.
    if key == nil { try directory.write(nil, to: Bundle.privateKeyName, directoryModes: [:]) }
    guard var bundle = store.bundle(version.content)?.opened(applyKey: key.flatMap { ClusterKey.parse($0.bytes) }),
      bundle.problem == nil
    else {
      throw JoinPostponed("the configuration files received from the cluster are corrupt (run afloat join again)")
    }
    let cluster = try Configuration.parse(bundle.main.bytes, file: order.configurationFile).cluster
    let former = FormerState(directory: order.stateDirectory)
    // Clearing the store destroys the evidence. A mark left by `init` would move this join's version aside.
    if former.isMarked || wasInOtherCluster(than: cluster, bundle, store) { try former.mark() }
    try store.clear()
    try store.put(bytes)
    try store.note(.init(version: version, configuration: StableHash.hash(bundle.main.bytes)))
    try store.recordFile.write(ApplyRecord(installed: version))
    bundle.files[Bundle.privateKeyName] = key
    try Installer(directory).install(bundle, over: nil)
    try Installer(directory).finish(bundle, version, over: nil)
    return cluster?.name ?? ""
  }

  /// False without proof, because a member that has only lost its configuration must keep its votes.
  private func wasInOtherCluster(than next: Configuration.Cluster?, _ bundle: Bundle, _ store: BundleStore) -> Bool {
    let key = bundle.files[ApplyKeys.publicName]?.bytes
    if let former = store.installed?.files[ApplyKeys.publicName] { return former.bytes != key }
    guard let next, let last = lastAcceptedCluster else { return false }
    let peers = next.members.filter { $0.name != order.name }.map(\.address)
    guard !last.members.contains(where: { peers.contains($0.address) }) else { return false }
    if let former = try? directory.read(ApplyKeys.publicName) { return former.bytes != key }
    return last.name != next.name
  }

  private var lastAcceptedCluster: Configuration.Cluster? {
    func number(_ name: String) -> Int { Int(name.prefix { $0 != "-" }) ?? 0 }
    let history = order.stateDirectory + "/configurations"
    let names = ((try? Files.names(in: history)) ?? []).filter { $0.hasSuffix(".yaml") }
    guard let name = names.max(by: { number($0) < number($1) }),
      let file = try? ConfigurationFiles.read("\(history)/\(name)")
    else { return nil }
    return (try? Configuration.parse(file.bytes, file: order.configurationFile))?.cluster
  }
}
