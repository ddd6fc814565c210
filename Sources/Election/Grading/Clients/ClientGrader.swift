// Sorts the clients' handshakes into groups, and turns the groups' verdicts into the facts of the check `clients`.

internal import Control
internal import Findings
internal import Fitness
internal import Handshakes
internal import Primitives

struct ClientGrader: Sendable {
  /// Further groups are not judged.
  private static let maximumGroupCount: Int = 256
  private static let expiryInterval: TimeSpan = .seconds(60)

  private var targets: ClientTargets
  private var watches: [ClientGroup: ClientWatch] = [:]
  /// The VIPs at which another check could explain the clients' failures.
  private var explained: Set<String> = []
  private var expiryAt: Instant = Instant(nanoseconds: 0)

  init(_ targets: ClientTargets) { self.targets = targets }

  var introductions: [ClientReport] { watches.values.compactMap(\.introduction) }

  /// See `ReplySchedule`.
  var strangerAt: Instant? { watches.values.compactMap(\.strangerAt).max() }

  /// The members should evaluate their rules for these.
  func askedClients(now: Instant) -> [FailingClient] {
    let all: [FailingClient] = watches.flatMap { group, watch in
      watch.askedClients.map { FailingClient($0.client, in: group, port: $0.port) }
    }
    return Array((all.inOrder + lockedOut(now: now).inOrder).prefix(FailingClient.maximumCount))
  }

  /// These fail now at a port that has never served them, and their VIP has no other clients. A boot leaves that state.
  func lockedOut(now: Instant) -> [FailingClient] {
    watches.flatMap { group, watch -> [FailingClient] in
      let found: [UInt16: [IPAddress]] = watch.freshStrangers(now: now)
      if found.isEmpty || watches.contains(where: { $0.key.vip == group.vip && $0.value.verdict(now: now) != nil }) {
        return []
      }
      return found.flatMap { port, clients in clients.map { FailingClient($0, in: group, port: port) } }
    }
  }

  mutating func follow(_ next: ClientTargets) {
    (targets, watches) = (next, watches.filter { next[$0.key] != nil })
  }

  mutating func hear(_ report: ClientReport, from peer: NodeName, now: Instant) {
    if targets[report.group] != nil { add(report.group) }
    watches[report.group]?.hear(report, from: peer, now: now)
  }

  private mutating func add(_ group: ClientGroup) {
    if watches[group] == nil, watches.count < Self.maximumGroupCount { watches[group] = ClientWatch(group) }
  }

  /// Returns the reports for the other members.
  mutating func round(
    _ handshakes: [Handshake], observed: Double, on host: inout some ClientHost, _ node: NodeName, _ view: CheckView,
    hints: ClientHints
  ) -> [ClientReport] {
    let (present, now): ([ClientTargets.Target], Instant) = (servedTargets(node, view), view.now)
    let others: Set<IPAddress> = Set(view.otherAddresses.values.joined())
    let byGroup: [ClientGroup: [Handshake]] = sort(
      handshakes.filter { !others.contains($0.client) }, to: present, on: &host, now: now)
    let grades: [String: Grades] = ownGrades(node, view)
    // Once another check's fault has ended, a member without a share need not wait for its retry.
    let faulty: Set<String> = Set(grades.filter { !$0.value.faults.isSubset(of: [.clients, .steering]) }.keys)
    let repaired: Set<String> = exchange(&explained, with: faulty).subtracting(faulty)
    for group in Array(watches.keys) {
      if now >= expiryAt { watches[group]?.expire(now: now) }
      guard let target: ClientTargets.Target = present.first(where: { $0.address == group.address }),
        !repaired.contains(group.vip)
      else {
        watches[group]?.pause()
        continue
      }
      let own: [Handshake] = byGroup[group] ?? []
      let isUrgent: Bool = own.allSatisfy(\.hasFailed)
      let said: ClientWatch.Hints = hints.about(group, ports: watches[group]?.localPorts ?? [])
      watches[group]?.round(
        own, observed: grades[group.vip]?.isBeaten == true ? 0 : observed,
        listens: { host.listens(on: $0, at: target.destination, isUrgent: isUrgent, now: now) }, hints: said, now: now)
    }
    if now >= expiryAt { expiryAt = now + Self.expiryInterval }
    return Array(watches.keys).compactMap { watches[$0]?.report(now: now) }
  }

  /// A draining member refuses new clients on purpose.
  func servedTargets(_ node: NodeName, _ view: CheckView) -> [ClientTargets.Target] {
    guard let elector: ElectorStatus = view.elector,
      !elector.members.contains(where: { $0.name == node && $0.draining })
    else { return [] }
    let held: Set<String> = view.heldVIPs
    return Array(
      targets.all.filter { held.contains($0.vip.name) || $0.vip.outlastsHolding }.prefix(
        SegmentFilter.maximumAddressCount))
  }

  private mutating func sort(
    _ handshakes: [Handshake], to present: [ClientTargets.Target], on host: inout some ClientHost, now: Instant
  )
    -> [ClientGroup: [Handshake]]
  {
    let byDestination: [IPAddress: [ClientTargets.Target]] =
      handshakes.isEmpty ? [:] : Dictionary(grouping: present, by: \.destination)
    var all: [ClientGroup: [Handshake]] = [:]
    for handshake in handshakes where !targets.ownAddresses.contains(handshake.client) {
      for target in byDestination[handshake.target.address] ?? [] {
        // A container's success proves nothing. But its bridge may have taken the network of real clients, who then fail.
        let isRouted: Bool? = host.isRouted(handshake.client, to: target.vip, now: now)
        guard isRouted != nil || handshake.hasFailed,
          let group: ClientGroup = target.group(port: handshake.target.port, isRouted: isRouted ?? true)
        else { continue }
        add(group)
        all[group, default: []].append(handshake)
      }
    }
    return all
  }

  /// By VIP with clients.
  private func ownGrades(_ node: NodeName, _ view: CheckView) -> [String: Grades] {
    let watched: Set<String> = Set(watches.keys.map(\.vip))
    return (view.elector?.vips ?? []).filter { watched.contains($0.name) }.reduce(into: [:]) { all, vip in
      all[vip.name] = view.elector?.grades(for: vip).first { $0.member == node }?.grades
    }
  }

  struct Verdicts: Sendable {
    /// By VIP.
    var facts: [String: CheckFacts] = [:]
    /// The first cause of each gravity.
    var causes: [Evidence.Status: String] = [:]
    var evidence: Set<Evidence> = []
  }

  func verdicts(
    _ plan: CheckPlan, hints: ClientHints, refusedVIPs: Set<String>, on host: inout some ClientHost, now: Instant
  ) -> Verdicts {
    var found: Verdicts = Verdicts()
    for (name, own) in Dictionary(grouping: watches, by: \.key.vip) {
      guard let vip: VIPConfiguration = plan.cluster.vips.first(where: { $0.name == name }) else { continue }
      let isService: Bool = plan.isService(vip)
      for (group, watch) in own {
        guard let (evidence, cause) = watch.evidence(about: group, now: now) else { continue }
        let authority: Evidence.Authority = evidence.authority(
          in: Evidence.Situation(
            isHolder: true, hasHint: !hints.blockedPorts.isDisjoint(with: watch.localPorts),
            isCostly: isService || vip.handover == .resets))
        found.evidence.insert(evidence)
        found.causes[authority.status] = min(found.causes[authority.status] ?? cause, cause)
        guard authority.acts, watch.verdict(now: now) == .fails, plan.paths == .act else { continue }
        found.facts[name] = CheckFacts(.clients, fault: min(found.facts[name]?.faults[.clients] ?? cause, cause))
      }
      let judged = own.filter { $0.value.verdict(now: now) != nil }
      guard !judged.isEmpty, judged.allSatisfy({ $0.value.finding == nil }), !refusedVIPs.contains(name),
        isService
          || judged.allSatisfy({ $0.key.port != nil || hasPrograms(of: $0.value, for: $0.key, on: &host, now: now) })
      else { continue }
      found.facts[name] = CheckFacts(.clients, fault: nil)
    }
    return found
  }

  private func hasPrograms(of watch: ClientWatch, for group: ClientGroup, on host: inout some ClientHost, now: Instant)
    -> Bool
  {
    watch.localPorts.allSatisfy {
      host.listens(on: $0, at: targets[group]?.destination ?? group.address, isUrgent: false, now: now)
    }
  }
}

extension ClientWatch {
  fileprivate func evidence(about group: ClientGroup, now: Instant) -> (Evidence, cause: String)? {
    let elsewhere: String = verdict(now: now) == .failsEverywhere ? ", and have failed on another member too" : ""
    return switch finding {
    case .loss: (.loss, group.failure + elsewhere)
    case .smallLoss: (.smallLoss, "\(group.failure), but fewer than three clients try\(elsewhere)")
    case .shutOut: (.shutOutClients, "\(group.failure), because every member's firewall drops them")
    case nil:
      hasFailingStrangers(now: now)
        ? (.failingStrangers, "\(group.failure), where no such client has been served yet") : nil
    }
  }
}
