// The shell round `OwnAddress` at the dynamic site, and round `AddressVerifier` at a fixed one. It runs on the link's thread.

internal import APIModel
internal import AgentKit
internal import Control
internal import Cryptography
internal import Kernel
internal import Primitives
internal import Settings
internal import Sites

struct DynamicLink {
  private var own: OwnAddress?
  private var verifier: AddressVerifier?
  private var lone = LoneAddress()
  private var ports: [ForwardedPort] = []
  /// By name.
  private var mainPorts: [String: Set<UInt16>] = [:]
  private var store: AddressStore
  private let environment: ProgramEnvironment
  private let checks = BackgroundJob<(AddressVerifier.Check, ForwardCheck.Result)>()
  private var knocks: [HalfOpenConnection] = []
  private let arrivals = BackgroundJob<[PortKnock]>()
  private let probes = BackgroundJob<([ForwardCheck.Sighting], began: Instant)>()
  private let lookups = BackgroundJob<(AddressLookup, path: String, began: Instant)>()
  private var lookupPath: String?
  private var lastLookup: AddressLookup?

  init(stateDirectory: String, environment: ProgramEnvironment) {
    store = AddressStore(directory: stateDirectory)
    self.environment = environment
  }

  mutating func configure(_ plan: SitePlan?, now: Instant) {
    lone.configure(lookup: plan?.dns.sites.count == 1 ? plan?.dns.dynamic?.lookup : nil)
    guard let plan, plan.dns.sites.count > 1, let site = plan.dns.dynamicSite.map({ SiteID($0) }) else {
      return (own, verifier) = (nil, nil)
    }
    var random = SecureRandom()
    guard let dynamic = plan.dns.dynamic else {
      if verifier?.site != site { verifier = AddressVerifier(of: site, boot: random.next() | 1, now: now) }
      return own = nil
    }
    if own == nil {
      let stored = store.read()
      let address = stored.address?.family == plan.dns.localAddresses[0].family ? stored.address : nil
      own = OwnAddress(
        stored: address, isExpired: stored.isExpired, hasWorked: stored.hasWorked, boot: random.next() | 1, now: now)
      own?.isLookupWrong = stored.wrongLookup != nil
      (lookupPath, verifier) = (stored.wrongLookup, nil)
    }
    if exchange(&lookupPath, with: dynamic.lookup) != dynamic.lookup {
      own?.isLookupWrong = false
      lastLookup = nil
    }
    own?.forgetLookup()
    own?.assumeRepair()
    own?.forgetSidePorts(plan.terms, now: now)
    mainPorts = plan.dns.names.reduce(into: [:]) { found, name in
      let binds = plan.listeners.filter(name.isServed).flatMap { plan.dns.door(of: $0)?.binds ?? [] }
      found[name.name] = ForwardedPort.main(among: binds.map(\.port))
    }
    let plain = plan.listeners.filter { $0.mode == .http }.flatMap { listener in
      (plan.dns.door(of: listener)?.binds ?? []).map(\.port).filter { listener.tls?.ports.contains($0) != true }
    }
    ports = dynamic.ports.map { ForwardedPort($0, isHTTP: plain.contains($0)) }
  }

  /// Enters the present address of the dynamic site.
  func locate(in plan: inout SitePlan, now: Instant) {
    plan.dns = plan.dns.withDynamicAddress(
      own?.state(plan.terms, now: now).address ?? verifier?.address(plan.terms, now: now) ?? lone.address)
    if let verifier { plan.peers[verifier.site] = verifier.endpoint }
  }

  mutating func receive(_ message: AddressMessage, from source: SocketAddress, _ setup: SiteKeeper.Setup) {
    let (plan, now) = (setup.plan, Clock.boot)
    own?.receive(message, plan.terms, now: now)
    let endpoint = Endpoint(address: source.address, port: source.port)
    guard let challenge = verifier?.receive(message, from: endpoint, plan.terms, now: now) else { return }
    DatagramSocket.send(plan.sealed(challenge.bytes), from: setup.sockets.link, to: source)
  }

  /// `onlineAt`: the latest response of the DNS host.
  mutating func step(_ setup: SiteKeeper.Setup, onlineAt: Instant?, isStopping: Bool, now: Instant) {
    let plan = setup.plan
    lone.step(environment: environment, now: now)
    checkForwards(plan, now)
    findKnocks(plan, now)
    for hello in own?.hellos(ports: ports, plan.terms, now: now) ?? [] {
      guard let peer = plan.peers[hello.to] else { continue }
      DatagramSocket.send(plan.sealed(hello.bytes), from: setup.sockets.link, to: SocketAddress(peer))
    }
    if let onlineAt { own?.noteOnline(at: onlineAt, plan.terms) }
    lookUp(plan, now)
    probeFixedSites(plan, now)
    let wrongLookup = own?.isLookupWrong == true ? lookupPath : nil
    switch own?.state(plan.terms, now: now) {
    case .confirmed(let address), .lookedUp(let address): store.keep(address, wrongLookup: wrongLookup)
    // A stopping site has closed the ports itself.
    case .unreachable where !isStopping: store.keep(nil, wrongLookup: wrongLookup, hasWorked: own?.hasWorked == true)
    default: break
    }
  }

  private mutating func checkForwards(_ plan: SitePlan, _ now: Instant) {
    if let (check, (verdict, anonymous, closed)) = checks.takeResult() {
      verifier?.noteFailed(closed)
      knocks = anonymous.compactMap { HalfOpenConnection(to: $0) }
      if anonymous.isEmpty || knocks.count < anonymous.count {
        verifier?.finish(check, anonymous.isEmpty ? verdict : .unchecked, plan.terms, now: now)
      } else {
        let sent = zip(anonymous, knocks).map { PortKnock(port: $0.port, sourcePort: $1.sourcePort) }
        verifier?.expect(sent, for: check, now: now)
      }
    }
    if verifier?.isKnocking != true { knocks = [] }
    if let site = plan.dns.dynamicSite, checks.isIdle, let check = verifier?.startCheck(plan.terms, now: now) {
      checks.start { (check, ForwardCheck.run(check, site: site, fixed: plan.dns.fixedSites.flatMap(\.addresses))) }
    }
  }

  private mutating func findKnocks(_ plan: SitePlan, _ now: Instant) {
    if let found = arrivals.takeResult() { own?.arrivedKnocks.formUnion(found) }
    guard let own, arrivals.isIdle else { return }
    let awaited = own.awaitedKnocks(plan.terms, now: now).flatMap { site, knocks in
      knocks.filter { !own.arrivedKnocks.contains($0) }.map { ($0, from: plan.peers[site]?.address) }
    }
    guard !awaited.isEmpty else { return }
    arrivals.start { ForwardCheck.arrived(awaited, listening: Set(plan.listeners.flatMap(\.bind).map(\.port))) }
  }

  private mutating func probeFixedSites(_ plan: SitePlan, _ now: Instant) {
    if let (found, began) = probes.takeResult() {
      own?.noteProbe(found.map(\.state).max() ?? .down, served: Set(found.flatMap(\.served)), began: began, ended: now)
    }
    guard probes.isIdle, own?.isProbeDue(plan.terms, now: now) == true else { return }
    probes.start { [ports] in
      (plan.dns.fixedSites.map { ForwardCheck.probe($0, ports: ports, names: plan.dns.names.map(\.name)) }, now)
    }
  }

  private mutating func lookUp(_ plan: SitePlan, _ now: Instant) {
    if let (result, path, began) = lookups.takeResult(), path == lookupPath {
      own?.noteLookup(result.address, began: began, plan.terms)
      lastLookup = result
    }
    guard let own, let path = lookupPath, lookups.isIdle, own.isLookupDue(plan.terms, now: now),
      own.state(plan.terms, now: now) != .pending
    else { return }
    let (family, fixed) = (plan.dns.localAddresses[0].family, plan.dns.fixedSites.flatMap(\.addresses))
    lookups.start { [environment] in
      (AddressLookup.run(path, family: family, fixed: fixed, environment: environment), path, now)
    }
  }

  private var lookupError: String? {
    if case .failed(let cause) = lastLookup { return cause }
    guard own?.isLookupWrong == true, let lookupPath else { return nil }
    return "\(lookupPath) is ignored, because it has printed another address than the other sites saw"
      + (lastLookup?.address.map { "; it prints \($0)" } ?? "") + "; make it bypass any VPN or proxy"
  }

  /// A dynamic site that must leave the DNS records alone still checks that it could write them.
  func permitted(_ records: [ZoneUpdater.Record], _ plan: SitePlan, silent: [String], now: Instant) -> [ZoneUpdater
    .Record]
  {
    guard let own else { return records }
    let mayWrite = own.mayWrite(
      isSplit: plan.dns.fixedSites.allSatisfy { silent.contains($0.name) }, plan.terms, now: now)
    return records.map { record in
      let isFree = (record.isActive || !own.seesOpenSite) && !own.servedElsewhere.contains(record.name.name)
      return mayWrite && isFree ? record : .init(name: record.name, target: nil)
    }
  }

  /// See `OwnAddress.doubtedAt`.
  var doubtedAt: Instant? { own?.doubtedAt }

  /// False while the dynamic site must not send its own address to the DNS host.
  func mayPublish(_ plan: SitePlan, now: Instant) -> Bool {
    own?.mayPublish(plan.terms, now: now) ?? true
  }

  /// Nil if the address is no obstacle to serving.
  func obstacle(_ plan: SitePlan, now: Instant) -> NameFitness.Judgement? {
    switch own?.state(plan.terms, now: now) {
    case .pending: (.unknown, "its address and ports have not been checked yet")
    case .unproven:
      (
        ImpliedRequirement.address.health,
        "its public address is not known to work, since no other site has confirmed it "
          + "(check dns.key, UDP port \(plan.dns.linkPort) of the other sites, and the port forwards)"
      )
    case .missing:
      (
        ImpliedRequirement.address.health,
        "its public address is not known, since no other site responds (\(lookupError ?? "see dns.dynamic.lookup"))"
      )
    case .unreachable(let address, let verdict): (ImpliedRequirement.address.health, Self.words(verdict, address) ?? "")
    default: nil
    }
  }

  /// By name. A side port of the site may be the main port of a name.
  var portObstacles: [String: NameFitness.Judgement] {
    guard let failed = own?.failedSidePorts, !failed.isEmpty else { return [:] }
    return mainPorts.compactMapValues { ports in
      ports.intersection(failed).min().map { (ImpliedRequirement.openPorts.health, Self.words(sidePort: $0)) }
    }
  }

  var portWarnings: [String] { (own?.failedSidePorts ?? []).sorted().map(Self.words(sidePort:)) }

  private static func words(sidePort: UInt16) -> String {
    "TCP port \(sidePort) of this site cannot be reached from outside: forward it in the router, "
      + "or list only the public ports in dns.dynamic.ports"
  }

  func describe(in shown: inout APIDNS, _ plan: SitePlan, now: Instant) {
    guard let place = shown.sites.firstIndex(where: { $0.name == plan.dns.dynamicSite }) else { return }
    shown.sites[place].dynamic = true
    shown.sites[place].addressWarning = own.flatMap { warning($0.state(plan.terms, now: now), plan) } ?? lone.warning
  }

  /// At a fixed site: the reason why it does not use the dynamic site's address.
  var portFailure: String? {
    verifier.flatMap { seen in seen.endpoint.flatMap { Self.words(seen.verdict, $0.address) } }
  }

  private func warning(_ state: OwnAddress.State, _ plan: SitePlan) -> String? {
    if own?.isYielding == true {
      return
        "no other site confirms the address of \(plan.dns.site), but one still accepts clients, so this site leaves "
        + "the DNS records alone (check dns.key, and UDP port \(plan.dns.linkPort) of the other sites)"
    }
    if own?.awaitsRepair == true {
      return "no other site can check the port forwards of \(plan.dns.site) again "
        + "(once they work, run `afloat reload` to serve without that check)"
    }
    let error = lookupError.map { "dns.dynamic.lookup: \($0)" }
    guard case .assumed(let address) = state else { return error ?? store.error }
    let remedy = plan.dns.dynamic?.lookup == nil ? "set dns.dynamic.lookup" : "dns.dynamic.lookup has not finished"
    return "no other site confirms that \(plan.dns.site) still has the address \(address), "
      + "so it does not publish that address (\(error ?? remedy))"
  }

  private static func words(_ verdict: PortVerdict, _ address: IPAddress) -> String? {
    switch verdict {
    case .unchecked, .open: nil
    case .notPublic:
      "its heartbeats come from \(address), which is not its public address: make the link bypass any VPN or proxy"
    case .closed(let port):
      "TCP port \(port) of \(address) cannot be reached from outside: forward it in the router; "
        + "if the router shows another address, ask the provider for one without carrier-grade NAT"
    case .foreign(let port):
      "another program responds on TCP port \(port) of \(address): "
        + "turn off the router's remote administration, and forward the port to the same port of the site's machine"
    }
  }
}
