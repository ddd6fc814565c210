// One node's part in keeping the cluster's certificates, as a value: it takes events and the time, and `step` returns the work.
// There is no lease, because a minority must renew too. Each side of a split may order once, and the better certificate wins.

package import Primitives

package struct RenewalSchedule: Sendable {
  package enum Effect: Equatable, Sendable {
    /// To all peers where `to` is nil.
    case send(ACMEMessage, to: NodeName?)
    /// `attempts` must be on the disk before an order starts. Each start is answered by one call of `finish`.
    case start(Work, name: String)
  }

  package enum Outcome: Equatable, Sendable {
    case probed(fault: String?)
    case issued(IssuedCertificate)
    case failed(OrderFailure)
    /// Without a window the last one stays in force.
    case window(ClosedRange<Seconds>?, retryAfter: Seconds?)
  }

  private struct Running {
    var terms: NameTerms
    var certificate: IssuedCertificate?
    var attempt: Attempt?
    var wasProbed: Bool
  }

  /// Further work waits.
  package static let mostRunning = 4
  /// Further fetches wait for the next step, so that the answers do not overflow the channel.
  static let mostFetches = 64
  /// A new orderer waits this long for reports of the voters that it has not heard.
  static let settling: Seconds = 10
  /// A node without any peer is probably cut off, and the others order meanwhile.
  static let solitude = Seconds.hour
  /// While an order is overdue, one more node of the ranking acts after each such span.
  static let patience = 2 * Seconds.hour
  /// An order counts as interrupted once its node has been unreachable this long for all voters that report it.
  static let absence: Seconds = 30
  /// A certificate may take this long from a peer to this node without moving a VIP.
  static let grace: Seconds = 5
  /// All reports are repeated at this interval, and count for three intervals.
  static let repetition = Seconds.minute

  private let node: NodeName
  /// The members that may hold VIPs. Only they order and have keys.
  private var voters: Set<NodeName> = []
  private var names: [String: NameState] = [:]
  private var running: [String: Running] = [:]
  private var connected: Set<NodeName> = []
  private var aloneSince: Seconds?
  private var graceUntil: Seconds
  private var repeatAt: Seconds = 0
  private var pace = OrderPace()
  /// This node's clock is wrong, so it leaves the orders to the others.
  package var abstains: Bool = false
  /// See `IssuedCertificate.isCurrent`.
  package var lead: Seconds = 0

  /// `isStarting`: the agent has just started, so the node holds no VIP yet.
  package init(node: NodeName, isStarting: Bool, now: Seconds) {
    self.node = node
    graceUntil = isStarting ? now + Self.grace : 0
    aloneSince = now
  }

  // MARK: Events

  /// Failed probes are repeated at once, so a reload tries a repair out.
  package mutating func configure(_ wanted: [String: NameTerms], voters: Set<NodeName>, siteCount: Int = 1) -> [Effect]
  {
    pace.siteCount = siteCount
    self.voters = voters
    let removed = names.keys.filter { wanted[$0] == nil }.sorted()
    for name in removed { names[name] = nil }
    for (name, terms) in wanted {
      var state = names[name] ?? NameState(terms: terms)
      if state.terms != terms {
        (state.terms, state.ordererSince, state.dueSince) = (terms, nil, nil)
        state.attempt = state.attempt?.carried(to: terms.digest)
      }
      state.probe = nil
      names[name] = state
    }
    return removed.map { .send(.withdrawn($0), to: nil) } + (wanted.isEmpty ? [] : [.send(.ask, to: nil)])
  }

  package mutating func setConnected(_ peers: Set<NodeName>, now: Seconds) {
    guard peers != connected else { return }
    for name in Array(names.keys) {
      for gone in connected.subtracting(peers) { names[name]?.peers[gone] = nil }
      if connected.isEmpty {
        names[name]?.ordererSince = nil
        names[name]?.abandonedSince = nil
      }
    }
    connected = peers
    aloneSince = peers.isEmpty ? now : nil
  }

  /// Call before the first event with the new time. Waits keep their length, and the peers' attempts are judged again.
  package mutating func clockStepped(by span: Seconds, now: Seconds) -> [Effect] {
    aloneSince? += span
    pace.offset += span
    graceUntil += span
    repeatAt += span
    for name in Array(names.keys) {
      names[name]?.shift(by: span)
      if span < 0, names[name]?.attempt?.node == node { names[name]?.attempt?.redate(by: span, now: now) }
    }
    return [.send(.ask, to: nil)]
  }

  /// The caller has the files, so it handles `fetch` and `certificate` itself.
  package mutating func receive(_ message: ACMEMessage, from peer: NodeName, now: Seconds) -> [Effect] {
    switch message {
    case .ask:
      // The peer has reloaded or started, perhaps after a repair, and gets the turn only through this node's next probe.
      for (name, state) in names where state.terms.usesDNS { names[name]?.probe?.skipsPause = true }
      return send(names.map { $1.report($0, abstains: abstains) }, to: peer)
    case .withdrawn(let name): names[name]?.peers[peer] = nil
    case .reports(let reports):
      guard voters.contains(peer), connected.contains(peer) else { break }
      for report in reports where report.isPlausible {
        names[report.name]?.peers[peer] = (report, now)
        if let attempt = report.attempt { merge(attempt, of: report.name, now: now) }
      }
    case .fetch, .certificate: break
    }
    return []
  }

  /// Takes an attempt from the disk or from a peer.
  package mutating func merge(_ attempt: Attempt, of name: String, now: Seconds) {
    guard let state = names[name], attempt.isCredible(now: now), let attempt = attempt.carried(to: state.terms.digest)
    else { return }
    names[name]?.attempt = attempt.merged(into: state.attempt, held: state.certificate?.fingerprint)
    guard attempt.supersedes(state.attempt) else { return }
    // The orderer is at work, so no further node has to step in.
    names[name]?.dueSince = nil
  }

  /// Takes a certificate from the disk or from a peer. True if it replaces the one here; `stored` then follows.
  package mutating func offer(_ certificate: IssuedCertificate, for name: String, now: Seconds) -> Bool {
    guard voters.contains(node), let state = names[name],
      certificate.isBetter(
        than: state.certificate, directory: state.terms.directory, unwanted: state.attempt?.unwanted, now: now,
        lead: lead)
    else { return false }
    names[name]?.adopt(certificate)
    return true
  }

  /// Makes an order due now, whatever the wait. False if one is running.
  package mutating func renew(_ name: String, now: Seconds) -> Bool {
    if let attempt = names[name]?.attempt, attempt.outcome == .unknown, now < attempt.retryAt { return false }
    names[name]?.requestRenewal(on: node, now: now)
    return true
  }

  package mutating func stored(_ name: String) {
    guard let certificate = certificate(of: name) else { return }
    names[name]?.isStored = true
    names[name]?.storedUntil = certificate.notAfter
  }

  /// The peer's certificate is unusable here, so it must not keep this node from ordering.
  package mutating func reject(_ name: String, from peer: NodeName) {
    let fingerprint = names[name]?.peers[peer]?.report.certificate?.fingerprint
    names[name]?.rejected[peer] = fingerprint
  }

  package mutating func finish(_ name: String, _ outcome: Outcome, now: Seconds) {
    names[name]?.isPublishing = false
    guard var work = running.removeValue(forKey: name), let state = names[name], state.terms == work.terms else {
      return
    }
    switch outcome {
    case .probed(let fault):
      guard state.certificate == work.certificate else { break }
      let since = state.probe.flatMap { $0.fault == nil ? nil : $0.failingSince } ?? now
      names[name]?.probe = .init(at: now, fault: fault?.asCause, failingSince: since)
      work.attempt = names[name]?.handover(from: node, now: now)
    case .window(let window, let retryAfter):
      guard state.certificate == work.certificate else { break }
      if let window, window.lowerBound.isPlausibleTime, window.upperBound.isPlausibleTime {
        names[name]?.window = window
      }
      names[name]?.askWindowAt = now + max(.minute, min(.day, retryAfter ?? 6 * .hour))
    case .issued(let certificate):
      // A peer's certificate may have won meanwhile, which is no failure.
      if certificate.isCurrent(now: now, lead: lead),
        offer(certificate, for: name, now: now) || state.certificate != work.certificate
      {
        work.attempt?.succeed(with: certificate, now: now)
      } else {
        let cause =
          "the new certificate is outside its validity period, or is older than the current one (check this node's clock)"
        work.attempt?.fail(OrderFailure(cause), wasProbed: true, now: now)
      }
    case .failed(let failure):
      work.attempt?.fail(failure, wasProbed: work.wasProbed, now: now)
      if state.terms.usesDNS { names[name]?.probe = nil }
    }
    if let attempt = work.attempt { merge(attempt, of: name, now: now) }
  }

  // MARK: Work

  /// Call after events, and every second unless `isCalm`.
  package mutating func step(now: Seconds) -> [Effect] {
    var effects: [Effect] = []
    var due: [(rank: Int, at: Seconds, name: String, work: Work)] = []
    for (name, var state) in names.sorted(by: { $0.key < $1.key }) {
      defer { names[name] = state }
      state.peers = state.peers.filter { now - $1.at <= 3 * Self.repetition && voters.contains($0) }
      if state.attempt?.isCredible(now: now) == false { state.attempt = nil }
      guard voters.contains(node) else { continue }
      noticeInterruption(of: name, &state, now: now)
      state.dueSince = state.isDue(now: now) ? state.dueSince ?? now : nil
      let acting = ranking(of: name, state).prefix(1 + Int((now - (state.dueSince ?? now)) / Self.patience))
      state.ordererSince = acting.contains(node) ? state.ordererSince ?? now : nil
      state.lackingSince =
        lacks(state, now: now) ? state.lackingSince ?? (now < graceUntil ? now - Self.grace : now) : nil
      if let source = state.source(now: now, lead: lead) {
        guard now >= state.fetchAt, effects.count < Self.mostFetches else { continue }
        state.fetchAt = now + 2
        effects.append(.send(.fetch(name), to: source))
      } else if running[name] == nil, mayWork(on: state, now: now) {
        let next = state.nextWork(now: now)
        if next.at <= now { due.append((next.work == .order ? 0 : 1, next.at, name, next.work)) }
      }
    }
    // Orders go first, while their probes are valid.
    due.sort { ($0.rank, $0.at, $0.name) < ($1.rank, $1.at, $1.name) }
    var starts: [Effect] = []
    for next in due where running.count < Self.mostRunning {
      // Some DNS hosts keep only one value for a name.
      if running.keys.contains(where: { $0.withoutWildcard == next.name.withoutWildcard }) { continue }
      if sibling(of: next.name)?.peers.values.contains(where: { $0.report.isPublishing == true }) == true { continue }
      if let state = names[next.name], state.terms.isPaced, state.certificate == nil {
        guard pace.allowsOrder(now: now) else { continue }
        if next.work == .order { pace.noteOrder(voterCount: voters.count, now: now) }
      }
      if let effect = start(next.work, next.name, now: now) { starts.append(effect) }
    }
    return effects + news(now: now) + starts
  }

  private func noticeInterruption(of name: String, _ state: inout NameState, now: Seconds) {
    let since = state.abandonedSince.take() ?? now
    state.missesOrderer = false
    guard let attempt = state.attempt, attempt.outcome == .unknown else { return }
    if attempt.node == node {
      if running[name]?.attempt == nil { state.attempt?.interrupt() }
    } else if !connected.contains(attempt.node) {
      state.abandonedSince = since
      state.missesOrderer = now - since >= Self.absence
      // A node without peers may itself be cut off, so it judges only once it may order.
      guard state.missesOrderer, now >= aloneUntil ?? 0 else { return }
      let informed = state.peers.values.map(\.report).filter { $0.attempt?.startedAt == attempt.startedAt }
      if informed.allSatisfy({ $0.missesOrderer == true }) { state.attempt?.interrupt() }
    }
  }

  /// Only voters that report the name under the same terms are ranked.
  /// The orderer comes first. `*.x` and `x` share the record of their challenges, and so their ranking.
  private func ranking(of name: String, _ state: NameState) -> [NodeName] {
    let own: [NodeName] = voters.contains(node) && !abstains ? [node] : []
    let able = state.peers.filter { $1.report.terms == state.terms.digest }.keys + own
    let hash = StableHash.hash(name.withoutWildcard)
    let ranking = able.map { (StableHash.combine(hash, StableHash.hash($0.text)), $0) }.sorted { $0 > $1 }
    var turn = state.attempt?.turn ?? 0
    // Under other terms, a lasting fault of one name would keep taking the turn from the other.
    if let sibling = sibling(of: name), sibling.terms == state.terms { turn += sibling.attempt?.turn ?? 0 }
    return ranking.indices.map { ranking[($0 + turn) % ranking.count].1 }
  }

  /// The other one of `*.x` and `x`, if `name` uses the DNS challenge.
  private func sibling(of name: String) -> NameState? {
    guard names[name]?.terms.usesDNS == true else { return nil }
    return names[name.hasPrefix("*.") ? name.withoutWildcard : "*." + name]
  }

  private func mayWork(on state: NameState, now: Seconds) -> Bool {
    guard let since = state.ordererSince, now >= aloneUntil ?? 0 else { return false }
    let agreeing = state.peers.count { $1.report.terms == state.terms.digest }
    return agreeing == voters.count - 1 || now - since >= Self.settling
  }

  private func lacks(_ state: NameState, now: Seconds) -> Bool {
    if state.storedUntil > now { return false }
    if now < graceUntil, voters.count > 1, state.peers.isEmpty { return true }
    return state.peers.values.contains { $0.report.certificate?.notAfter ?? 0 > now }
  }

  private mutating func start(_ work: Work, _ name: String, now: Seconds) -> Effect? {
    guard let state = names[name] else { return nil }
    let attempt =
      work == .order
      ? Attempt(after: state.attempt, terms: state.terms.digest, node: node, replacing: state.certificate, now: now)
      : nil
    if let attempt { names[name]?.attempt = attempt }
    names[name]?.isPublishing = state.terms.usesDNS && work != .askWindow
    running[name] = Running(
      terms: state.terms, certificate: state.certificate, attempt: attempt, wasProbed: state.probe?.fault == nil)
    return .start(work, name: name)
  }

  private mutating func news(now: Seconds) -> [Effect] {
    let repeats = now >= repeatAt
    if repeats { repeatAt = now + Self.repetition }
    let reports = names.map { $1.report($0, abstains: abstains) }.filter { repeats || $0 != names[$0.name]?.told }
    for report in reports { names[report.name]?.told = report }
    return send(reports, to: nil)
  }

  private func send(_ reports: [NameReport], to peer: NodeName?) -> [Effect] {
    guard voters.contains(node), !connected.isEmpty else { return [] }
    let reports = reports.sorted { $0.name < $1.name }
    return stride(from: 0, to: reports.count, by: NameReport.mostPerMessage).map {
      .send(.reports(Array(reports[$0...].prefix(NameReport.mostPerMessage))), to: peer)
    }
  }

  // MARK: State

  package var attempts: [String: Attempt] { names.compactMapValues(\.attempt) }

  package func certificate(of name: String) -> IssuedCertificate? { names[name]?.certificate }

  /// The end of the wait of a node that has no peer.
  package var aloneUntil: Seconds? { voters.count > 1 ? aloneSince.map { $0 + Self.solitude } : nil }

  /// The names whose certificates other nodes have and this one lacks. A starting node assumes so until it has heard a peer.
  package func lacking(now: Seconds) -> Set<String> {
    Set(names.filter { $1.lackingSince.map { now - $0 >= Self.grace } ?? false }.keys)
  }

  /// No certificate is missing, in transit, or due within a minute.
  package func isCalm(now: Seconds) -> Bool {
    !voters.contains(node)
      || names.values.allSatisfy {
        $0.isStored && $0.renewAt ?? 0 > now + .minute && $0.source(now: now, lead: lead) == nil
      }
  }

  /// The orderer of a name and its view of the name, for people.
  package func outlook(of name: String) -> (orderer: NodeName, report: NameReport)? {
    guard let state = names[name], let orderer = ranking(of: name, state).first else { return nil }
    var report = state.peers[orderer]?.report ?? state.report(name, abstains: abstains)
    report.attempt = state.attempt
    return (orderer, report)
  }
}
