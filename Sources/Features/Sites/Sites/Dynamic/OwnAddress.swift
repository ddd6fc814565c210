// The dynamic site's knowledge of its own public address. The fixed sites tell it; without them, the lookup program does.
// The site never connects to that address itself, since many routers would not pass such a connection back in.

package import Primitives

package struct OwnAddress: Sendable {
  package enum State: Equatable, Sendable {
    /// A result is near.
    case pending
    /// No fixed site responds, and none has found the forwards working.
    case unproven
    case missing
    case unreachable(IPAddress, PortVerdict)
    case confirmed(IPAddress)
    /// No fixed site responds, and the lookup program has printed this.
    case lookedUp(IPAddress)
    /// The last known address, which nothing confirms.
    case assumed(IPAddress)

    /// The best known address. See `mayPublish`.
    package var address: IPAddress? {
      switch self {
      case .confirmed(let address), .lookedUp(let address), .assumed(let address): address
      case .pending, .unproven, .missing, .unreachable: nil
      }
    }
  }

  /// The state of fixed sites as a client sees it. It tells a broken link from a dead site.
  package enum FixedSites: Comparable, Sendable {
    case down
    /// The ports accept connections, which those of a hung site do too.
    case accepting
    case serving
  }

  private static let probeInterval = TimeSpan.seconds(2)
  /// While a fixed site responds, the program runs only to show its errors before a failover.
  private static let lookupIntervals = (needed: TimeSpan.seconds(10), idle: TimeSpan.seconds(300))

  private let boot: UInt64
  private var challenges: [SiteID: (message: AddressMessage, at: Instant)] = [:]
  /// The arrival of the latest challenge, or the start.
  private var heardAt: Instant
  private var address: IPAddress?
  private var verdict: PortVerdict
  private var lookup: (began: Instant, found: IPAddress?)?
  /// The first contact with the DNS host or the lookup's service since the fixed sites stopped responding.
  private var onlineAt: Instant?
  private var probe: (began: Instant, found: FixedSites, served: Set<String>)?
  /// The fixed sites vanished at this moment. The site's own line may be the cause, so it needs a new proof.
  package private(set) var doubtedAt: Instant?
  /// The records may point here since the link was lost, so they have to follow a change of address.
  private var hasTakenOver = false
  /// The address of the last successful check in this run.
  private var checked: IPAddress?
  /// The last finished check was successful, at whatever address.
  private var isProven: Bool
  /// The forwards have worked once, and no check has found worse than a closed port since.
  package private(set) var hasWorked: Bool
  /// They do not lead to this machine, although the main ports do.
  package private(set) var failedSidePorts: Set<UInt16> = []
  private var addressSince: Instant
  /// The lookup program has contradicted a confirmed address, and has not agreed with one since.
  package var isLookupWrong = false
  /// The `awaitedKnocks` that this machine's kernel has listed.
  package var arrivedKnocks: Set<PortKnock> = []

  /// `boot` is random and not 0. `stored` worked before a restart. If it `isExpired`, it proves only the forwards.
  package init(stored: IPAddress?, isExpired: Bool = false, hasWorked: Bool = false, boot: UInt64, now: Instant) {
    self.hasWorked = hasWorked || stored != nil
    (self.boot, heardAt, addressSince) = (boot, now, now)
    (address, verdict, isProven) = (isExpired ? nil : stored, .unchecked, stored != nil)
  }

  package func awaitedKnocks(_ terms: SiteTerms, now: Instant) -> [SiteID: [PortKnock]] {
    challenges.filter { now - $1.at < terms.deadAfter && !$1.message.knocks.isEmpty }.mapValues(\.message.knocks)
  }

  /// Send them every `terms.interval`. They also keep the router's mapping of the link open.
  package func hellos(ports: [ForwardedPort], _ terms: SiteTerms, now: Instant) -> [AddressMessage] {
    terms.others.map { site in
      var hello = AddressMessage(
        kind: .hello, from: terms.own, to: site, stamp: .init(boot: boot, time: now), ports: ports)
      if let last = challenges[site]?.message { (hello.echo, hello.endpoint) = (last.stamp, last.endpoint) }
      hello.knocks = challenges[site]?.message.knocks.filter(arrivedKnocks.contains) ?? []
      return hello
    }
  }

  package mutating func receive(_ challenge: AddressMessage, _ terms: SiteTerms, now: Instant) {
    guard challenge.kind == .challenge, challenge.to == terms.own, terms.others.contains(challenge.from),
      challenge.echo.isRecent(of: boot, terms, now: now),
      challenges[challenge.from].map({ challenge.echo.time > $0.message.echo.time }) ?? true
    else { return }
    // A site that has served alone goes on while a returning fixed site makes its first check.
    if probe?.found == .down, isProven { verdict = .open }
    challenges = challenges.filter { now - $1.at < terms.deadAfter }
    challenges[challenge.from] = (challenge, now)
    (heardAt, onlineAt, probe, hasTakenOver) = (now, nil, nil, false)
    arrivedKnocks.formIntersection(challenges.values.flatMap(\.message.knocks))
    // Each fixed site needs its own result for its answers, so one failure outweighs the others.
    let all = terms.others.compactMap { challenges[$0]?.message }
    let chosen = all.first(where: \.verdict.isFailure) ?? all.first { $0.verdict == .open } ?? challenge
    let isNew = chosen.endpoint.address != address
    // A restarted fixed site has no result yet, which is no news about the ports.
    if isNew || chosen.verdict != .unchecked { verdict = chosen.verdict }
    if isNew { (address, addressSince, lookup) = (chosen.endpoint.address, now, nil) }
    if chosen.verdict != .unchecked { isProven = chosen.verdict == .open }
    switch chosen.verdict {
    case .open: hasWorked = true
    case .foreign, .notPublic: hasWorked = false
    case .unchecked, .closed: break
    }
    guard chosen.verdict == .open else { return }
    checked = address
    failedSidePorts = Set(all.filter { $0.verdict == .open }.flatMap(\.ports).map(\.number))
    // The address was the same before and after the lookup, so a difference is the program's error.
    if let lookup, let found = lookup.found { isLookupWrong = found != address }
  }

  package func state(_ terms: SiteTerms, now: Instant) -> State {
    let isAlone = now - heardAt >= terms.deadAfter
    if let address, verdict.isFailure { return .unreachable(address, verdict) }
    if isAlone, !isProven { return .unproven }
    guard let address else { return isAlone ? .missing : .pending }
    guard isAlone else { return challenges.isEmpty || verdict == .unchecked ? .pending : .confirmed(address) }
    return hasLookedAlone(terms) && lookup?.found == address ? .lookedUp(address) : .assumed(address)
  }

  // MARK: Without a fixed site

  /// For a reload, since no site can check them again.
  package mutating func forgetSidePorts(_ terms: SiteTerms, now: Instant) {
    if now - heardAt >= terms.deadAfter { failedSidePorts = [] }
  }

  package func isLookupDue(_ terms: SiteTerms, now: Instant) -> Bool {
    let isAlone = now - heardAt >= terms.deadAfter
    guard let lookup, !isAlone || hasLookedAlone(terms) else { return true }
    let isIdle = !isAlone && lookup.found == address
    return now - lookup.began >= (isIdle ? Self.lookupIntervals.idle : Self.lookupIntervals.needed)
  }

  /// `found` is nil if the program has failed.
  package mutating func noteLookup(_ found: IPAddress?, began: Instant, _ terms: SiteTerms) {
    // A result from before a change of address says nothing.
    guard began >= addressSince else { return }
    lookup = (began, found)
    guard let found, hasLookedAlone(terms), isProven, !isLookupWrong else { return }
    if found != address { (address, verdict) = (found, .unchecked) }
    noteOnline(at: began, terms)
  }

  /// A port was closed at the last check, and no fixed site is left to serve clients or to check again.
  package var awaitsRepair: Bool { hasWorked && !isProven && probe?.found == .down && servedElsewhere.isEmpty }

  /// The operator has reloaded, which is the only possible sign of a repair.
  package mutating func assumeRepair() {
    if awaitsRepair { (verdict, isProven, lookup) = (.unchecked, true, nil) }
  }

  /// The program may have changed.
  package mutating func forgetLookup() { lookup = nil }

  /// The DNS host has responded at that moment.
  package mutating func noteOnline(at moment: Instant, _ terms: SiteTerms) {
    if let doubtedAt, moment <= doubtedAt { return }
    if onlineAt == nil, moment - heardAt >= terms.deadAfter / 2 { onlineAt = moment }
  }

  /// A probe over a dead line would find every site down.
  package func isProbeDue(_ terms: SiteTerms, now: Instant) -> Bool {
    onlineAt != nil && now - heardAt >= terms.deadAfter && probe.map { now - $0.began >= Self.probeInterval } ?? true
  }

  /// `served` are the names of fixed sites that count as down because they do not serve all names.
  package mutating func noteProbe(_ found: FixedSites, served: Set<String> = [], began: Instant, ended: Instant? = nil)
  {
    guard let since = onlineAt, began >= since else { return }
    if found == .down, served.isEmpty, seesOpenSite || !servedElsewhere.isEmpty {
      return (onlineAt, probe, doubtedAt) = (nil, nil, ended ?? began)
    }
    probe = (began, found, served)
    hasTakenOver = !isYielding
  }

  /// The records of these names are left to the fixed sites.
  package var servedElsewhere: Set<String> { probe?.served ?? [] }

  /// A last resort must not replace the address of a site that may be serving.
  package var seesOpenSite: Bool { probe?.found ?? .down != .down }

  /// Only the link seems broken, so the DNS records are left to the fixed sites.
  package var isYielding: Bool {
    probe?.found == .serving
      || probe?.found == .accepting && (!isProven || checked == nil || checked != address && !hasTakenOver)
  }

  /// Whether the site may write any DNS record, be it a last resort. `isSplit`: the link reports all fixed sites as unreachable.
  package func mayWrite(isSplit: Bool, _ terms: SiteTerms, now: Instant) -> Bool {
    guard now - heardAt >= terms.deadAfter / 2 else { return !challenges.isEmpty && (!isSplit || verdict == .open) }
    return (isProven || !challenges.isEmpty) && probe != nil && !isYielding
  }

  /// An assumed address may belong to a stranger, who would get the visitors and could pass ACME's challenges.
  package func mayPublish(_ terms: SiteTerms, now: Instant) -> Bool {
    guard mayWrite(isSplit: false, terms, now: now) else { return false }
    return switch state(terms, now: now) {
    case .confirmed, .lookedUp: true
    case .assumed, .pending, .unproven, .missing, .unreachable: false
    }
  }

  private func hasLookedAlone(_ terms: SiteTerms) -> Bool { (lookup?.began ?? heardAt) - heardAt >= terms.deadAfter }
}
