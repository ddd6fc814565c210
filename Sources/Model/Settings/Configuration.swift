// The validated configuration: what `parse` returns has no dangling name, no contradiction, and every default filled in.

package import APIModel
package import Alerts
package import Control
package import Primitives

package struct Configuration: Equatable, Sendable {
  package struct Cluster: Equatable, Sendable {
    package var name: String
    /// Of the heartbeats; the first is the VIPs' where they name none.
    package var interfaces: [String]
    /// Paths as written, relative to the configuration file's folder; the first key signs, all are accepted. One or two.
    package var keyFiles: [KeyFile]
    package var transport: Transport
    package var group: Endpoint
    package var heartbeat: TimeSpan
    /// Of services, and of VIPs with `quorum: majority`, that name none.
    package var lease: TimeSpan
    package var deadAfter: Int
    package var aloneAfter: TimeSpan
    /// How many nodes may be drained at once without `--force`.
    package var maximumDraining: Int
    /// In the order of the file.
    package var members: [MemberConfiguration]
    /// By label: how many servers of the zone may be drained at once. `maximumDraining` holds for servers without such a label.
    package var drainShares: [String: DrainShare] = [:]
    package var zonePort = ZoneTerms.usualPort
    /// The agents leave the VIPs to this program until `afloat adopt`.
    package var adopt: Predecessor?
    /// Other members may replace this node's files by `afloat apply`.
    package var apply = false
    /// A server of the zone that is unreachable for this long is forgotten.
    package var forgetAfter: TimeSpan?
    /// The key of such a server stays valid for this long.
    package var rejoinWithin: TimeSpan?
    package var paths: PathsMode = .act
    /// Of members whose interfaces have other names than `interfaces`.
    package var memberInterfaces: [NodeName: [String]] = [:]
    /// The file sets neither `heartbeat` nor `dead_after`, and no profile other than `vm-fast`.
    package var hasDefaultTiming: Bool = false
    /// See `ElectorConfiguration.pauseTolerance`.
    package var pauseTolerance: TimeSpan?
    /// May lead a service, and have a copy of its data.
    package var leaders: [NodeName] { members.filter { $0.role == .voter }.map(\.name) }

    static let deadAfterRange: ClosedRange<Int> = 2...100
  }

  package enum Predecessor: String, Sendable { case keepalived }

  package struct KeyFile: Equatable, Sendable, CustomStringConvertible {
    package var path: String
    package var position: Position
    package var description: String { path }

    /// A file that has only moved in the text is the same.
    package static func == (left: KeyFile, right: KeyFile) -> Bool { left.path == right.path }
  }

  /// A script that checks the servers of a pool, and where the file says so.
  package struct CheckScript: Equatable, Sendable {
    package var pool: String
    package var path: String
    package var position: Position
  }

  package struct Balancer: Equatable, Sendable {
    /// Nil: one per core.
    package var threads: Int?
    /// Of `afloat drain`.
    package var drainTimeout = TimeSpan.seconds(600)
    /// What is in flight when the agent is stopped has this long to finish.
    package var stopTimeout = TimeSpan.seconds(5)
    package var cache: CacheLimits = CacheLimits()
  }

  package struct Log: Equatable, Sendable {
    package enum Level: String, Sendable { case trace, debug, info, notice, warning, error, critical }
    package enum Format: String, Sendable { case text, json }
    package var level = Level.info
    package var format = Format.text
    /// Nil: requests are not logged.
    package var access: AccessLogConfiguration?
  }

  /// `node:`, where the file says it.
  package var node: NodeName?
  package var nodePosition: Position?
  /// Nil: a lone balancer.
  package var cluster: Cluster?
  /// All in the order of the file.
  package var vips: [VIPConfiguration] = []
  package var services: [ServiceConfiguration] = []
  package var balancer = Balancer()
  package var listeners: [ListenerConfiguration] = []
  package var directListeners: [DirectListener] = []
  package var pools: [PoolConfiguration] = []
  /// The witness of a cluster that spans sites has no pools, but grants the leases of those with `balance: one`.
  package var votedPools: [PoolConfiguration] = []
  package var checkScripts: [CheckScript] = []
  var errorPagePositions: [String: Position] = [:]
  var passwordPositions: [String: Position] = [:]
  /// The usable password files, sorted by path. Empty until the files are loaded.
  package var passwordLists: [PasswordList] = []
  var checkPasswordPositions: [String: Position] = [:]
  /// By path. Empty until the files are loaded.
  var checkPasswords: [String: String] = [:]
  var addressListPositions: [String: Position] = [:]
  /// The listeners whose `forwarded.client` is the default.
  var impliedClients: Set<String> = []
  /// By name.
  var routePositions: [String: Position] = [:]
  /// Empty until the files are loaded.
  package var addressLists: [AddressList] = []
  /// The place where each path under a `tls:` is first named.
  package var tlsPositions: [String: [APICertificate.Use: Position]] = [:]
  package var alerts: [Receiver] = []
  package var cloud: CloudConfiguration?
  package var bgp: BGPConfiguration?
  package var dns: DNSConfiguration?
  /// `dns` without `sites`. The agent has no part in it.
  package var hostedNames: DNSConfiguration?
  /// By site, in a cluster that spans sites. Until `localize`, `dns` is that of the first site.
  var siteVariants: [String: SiteVariant] = [:]
  package var siteKeyFiles: [KeyFile] = []
  /// False on a witness, which needs no credentials for `dns.update`.
  package var needsUpdateSecret: Bool = true
  package var log = Log()
  package var api = API()
  package var haproxy: HAProxy = HAProxy()
  package var apiGroupPosition: Position?
  /// The first mention of each program.
  var pathPositions: [String: Position] = [:]
  /// The VIPs, and the services by their slots' names, whose lease the file leaves to the default.
  var defaultLeases: Set<String> = []
  /// This machine's `Bond.longestSilence`. The default detection time and the default leases outlast it.
  package var bondSilence: TimeSpan = .zero
  /// The names of the routes with `exempt: yes`.
  var exemptRoutes: Set<String> = []
  /// The file, for the words of a later change.
  var bytes: [UInt8] = []
  /// Hash of the file's bytes.
  package var digest: UInt64
  /// What is allowed and probably not meant: `pool "old" is not used by any listener`.
  package var warnings: [String] = []
  /// For those warnings that concern one VIP or service.
  package var warningSubjects: [String: Condition.Subject] = [:]
  /// Those warnings that a correct file can have too. They change no exit status.
  package var advice: [String] = []
  /// Those warnings that concern a void access rule.
  package var voidAccessRules: [String: VoidAccessRule] = [:]

  /// The file has a key that only matters with servers of a zone.
  package var expectsServers: Bool {
    guard let cluster else { return false }
    return cluster.zonePort != ZoneTerms.usualPort || !cluster.drainShares.isEmpty || cluster.forgetAfter != nil
      || pools.contains { $0.labelled != nil }
  }

  /// The balancer is also the name server, and checks the servers of direct listeners.
  package var needsBalancer: Bool { hasListeners || dns?.endpoints.isEmpty == false }

  /// A server of a zone needs no file.
  package static var ofBareServer: Configuration { Configuration(digest: 0) }
  package var isOfBareServer: Bool { cluster == nil && listeners.isEmpty && digest == 0 }

  /// The warnings without those of pools that are in use all the same, by a switch.
  package func warnings(besides inUse: Set<String>) -> [String] {
    let used = Set(inUse.map(Self.unusedWarning))
    return warnings.filter { !used.contains($0) }
  }

  /// Whether some route can be sent to a pool by `afloat switch`.
  func canBeSwitchedTo(_ pool: String) -> Bool {
    let modes = Set(listeners.filter { !$0.poolsByRoute.isEmpty }.map(\.mode))
    let line = pools.standIns(behind: pool)
    return modes.contains { mode in line.allSatisfy { $0.misfits(in: mode).isEmpty } }
  }

  static func unusedWarning(_ pool: String) -> String { "pool \"\(pool)\" is not used by any listener" }

  /// Longer files are refused.
  package static let maximumByteCount = Document.maximumByteCount

  /// Reads and validates. `file` is its name for messages, and its folder is the base of relative paths under `tls:`.
  /// `networks`: the addresses of an interface of this machine, for advice. Throws all errors at once.
  package static func parse(
    _ bytes: [UInt8], file: String, networks: @escaping (String) -> [AddressPrefix] = { _ in [] }
  ) throws(SettingsError) -> Configuration {
    let text: String
    do throws(Problem) { text = try FileText.decode(bytes) } catch {
      throw SettingsError(file: file, problems: [error])
    }
    var configuration = Configuration(digest: StableHash.hash(bytes))
    configuration.bytes = bytes
    let outcome = configuration.read(text, file, networks)
    let excesses: [Problem] = outcome.problems.filter(\.isExcess)
    guard excesses.isEmpty else { throw SettingsError(file: file, problems: excesses) }
    guard outcome.problems.isEmpty else {
      let problems = TypingFaults.explain(outcome, of: text) { other in
        var trial = Configuration(digest: 0)
        return trial.read(other, file, networks)
      }
      throw SettingsError(file: file, problems: problems)
    }
    return configuration
  }

  private mutating func read(_ text: String, _ file: String, _ networks: @escaping (String) -> [AddressPrefix])
    -> TypingFaults.Outcome
  {
    let document = Document.parse(text)
    let reader = Reader(problems: document.problems, file: file, networks: networks)
    let start = Position(line: 1, column: 1)
    if let root = document.root {
      if case .empty = root.content {
        reader.add(
          start, "the file is empty",
          "a minimal file has `listeners:` and `pools:`; for a VIP, add `cluster:` and `vips:`")
      } else {
        reader.read(root, into: &self)
      }
    } else if document.problems.isEmpty {
      reader.add(
        start, "the file is empty",
        "a minimal file has `listeners:` and `pools:`; for a VIP, add `cluster:` and `vips:`")
    }
    return TypingFaults.Outcome(
      problems: reader.problems,
      isSyntax: document.root == nil && !document.problems.isEmpty)
  }

  /// The name of this node: `option` (--node), else `node:`, else the host's name or its part before the first dot.
  /// A member whose host was renamed keeps its `former` name. Throws `NodeNameFault` if the result is no member, or no name at all.
  package func nodeName(option: String?, hostname: String, former: NodeName? = nil) throws(NodeNameFault) -> NodeName {
    func checked(_ text: String, _ source: String) throws(NodeNameFault) -> NodeName {
      guard let name = NodeName(text) else { throw NodeNameFault(name: text, source: source, members: nil) }
      guard let cluster, !cluster.members.contains(where: { $0.name == name }) else { return name }
      throw NodeNameFault(name: text, source: source, members: cluster.members.map(\.name.text))
    }
    if let option { return try checked(option, "--node") }
    if let node { return try checked(node.text, "node:") }
    if let name = NodeName(hostname), cluster?.members.contains(where: { $0.name == name }) ?? true { return name }
    do { return try checked(String(hostname.prefix { $0 != "." }), "the host's name") } catch {
      guard let former, cluster?.members.contains(where: { $0.name == former }) == true else { throw error }
      return former
    }
  }

  /// Puts this member's own interfaces in the place of the cluster's, also for the VIPs, and keeps only its site's settings.
  package mutating func localize(for node: NodeName) {
    localizeSite(of: node)
    let address: IPAddress? = cluster?.members.first { $0.name == node }?.address
    // The site's names are new here, and lack their passwords.
    updateOwnChecks { [checkPasswords] in
      $0.memberAddress = address
      $0.settings.setPasswords(checkPasswords)
    }
    guard let common = cluster?.interfaces, let own = cluster?.memberInterfaces[node] else { return }
    cluster?.interfaces = own
    let written = vips
    for index in vips.indices {
      if let place = common.firstIndex(of: vips[index].interface) { vips[index].interface = own[place] }
      for (place, name) in common.enumerated() {
        for at in written[index].requires.indices where written[index].requires[at].kind == .interface(name) {
          vips[index].requires[at].kind = .interface(own[place])
        }
        for at in written[index].routes.indices where written[index].routes[at].interface == name {
          vips[index].routes[at].interface = own[place]
        }
      }
    }
    locatePorts()
  }

  /// What the elector of `node` needs; nil for a lone balancer. `keys`: contents of `keyFiles`, in their order.
  package func elector(node: NodeName, keys: [[UInt8]]) -> ElectorConfiguration? {
    guard let cluster else { return nil }
    var elector: ElectorConfiguration = ElectorConfiguration(
      clusterName: cluster.name, node: node, interfaces: cluster.interfaces, transport: cluster.transport,
      group: cluster.group, keys: keys,
      heartbeat: cluster.heartbeat, deadAfter: ownDeadAfter(in: cluster), aloneAfter: cluster.aloneAfter,
      members: cluster.members, vips: vips, services: services.map(LeasedService.init), digest: digest)
    for (index, vip) in vips.enumerated() { elector.vips[index].lease = ownLease(of: vip) }
    for (index, service) in services.enumerated() { elector.services[index].lease = ownLease(of: service) }
    elector.pauseTolerance = cluster.pauseTolerance
    return elector
  }

  /// What the balancer of `node` needs. `cores`: how many threads `auto` means. `cookieKeys`: derived from the cluster's
  /// keys, in their order.
  package func balancer(node: NodeName, cores: Int, cookieKeys: [[UInt8]]) -> BalancerConfiguration {
    var settings = BalancerConfiguration(
      node: node.text, threads: balancer.threads ?? max(1, cores), cookieKeys: cookieKeys,
      listeners: listeners, pools: pools, accessLog: log.access)
    settings.dns = dns?.isWitness == true ? nil : dns
    settings.cache = balancer.cache
    settings.addressLists = addressLists
    settings.passwordLists = passwordLists
    settings.proxyNames = haproxy.isServed ? haproxy.names.proxies : nil
    settings.directPools = directPools
    return settings
  }
}

extension PoolConfiguration {
  /// The source of its servers in words; nil if the file names them.
  package var serverSource: String? {
    discovery.map { "the addresses of \($0.name)" } ?? labelled.map { "the servers with label \($0.label)" }
  }
}

/// This node's name does not fit the configuration.
package struct NodeNameFault: Error, Equatable, Sendable, CustomStringConvertible {
  package var name: String
  /// Where the name comes from.
  package var source: String
  /// Nil: it is no valid name at all.
  package var members: [String]?

  package var description: String {
    guard let members else {
      return
        "\"\(name)\" (\(source)) is not a valid node name (1 to 63 letters, digits, - _ . are allowed; use --node NAME)"
    }
    let nearest = Spelling.nearest(to: name, among: members).map { "did you mean \($0)? " } ?? ""
    return
      "this node is called \"\(name)\" (\(source)), which is not among the members \(members.joined(separator: ", ")) "
      + "(\(nearest)use --node NAME, or add it to cluster.members)"
  }
}
