// One member's part in a pool with `balance: one`. A member forwards to the writer only under a lease from a majority of the voters.
// A voter grants leases for one server at a time: after a change it waits until each earlier lease was given back or has expired.
// Two majorities share a voter, so no two servers have clients at once, whichever member proposes a writer.

package import Primitives

package struct WriterNode: Sendable {
  /// The caller sends `tick` this often.
  package static let interval: TimeSpan = .milliseconds(250)
  package static let lease: TimeSpan = .seconds(2)
  /// A voter's count of a lease, which covers clocks that run 10 % fast or slow.
  package static let promise: TimeSpan = .milliseconds(2_500)
  /// Older reports do not count for a choice.
  package static let freshFor: TimeSpan = .seconds(1)
  /// Voters with opposite views change the writer at most this often.
  package static let settlingTime: TimeSpan = .seconds(1)
  /// The caller sends `stored` after this time at the latest, because a slow disk must not hold up the clients.
  package static let storeTimeout: TimeSpan = .milliseconds(100)
  /// After 5 s without a verdict, a server counts as down here. The check may lack its password or library for good.
  package static let longestUnknownTickCount: Int = 20

  /// The member's surroundings at the moment of an event.
  package struct View: Sendable {
    /// A majority of these grants a lease.
    package var granters: VoterLists
    /// The members whose health checks count.
    package var voters: [NodeName]
    /// Nil while the balancer does not report.
    package var servers: [WriterChoice.Server]?
    package var unixMilliseconds: Int64
    /// The check asks for the primary, and only one server should pass it.
    package var expectsOnePrimary: Bool = false

    package init(granters: VoterLists, voters: [NodeName], servers: [WriterChoice.Server]?, unixMilliseconds: Int64) {
      (self.granters, self.voters, self.servers, self.unixMilliseconds) = (granters, voters, servers, unixMilliseconds)
    }
  }

  package enum Event: Sendable {
    case tick
    case viewChanged
    case report(WriterReport, from: NodeName)
    case stored(Term)
    /// The balancer has carried out the last `Effect.fence`.
    case fenced
    /// By the server's address. See `obstacle(toMoveTo:)`.
    case move(to: String)
  }

  package enum Effect: Equatable, Sendable {
    case store(WriterRecord)
    /// The balancer must end its connections to all servers but the record's.
    case fence
    /// Every other member gets its `report(for:)`.
    case send
  }

  package enum Obstacle: Sendable { case noMajority, unhealthy }

  /// Planted in the simulator, to prove that it finds two writers.
  package enum Fault: String, CaseIterable, Sendable {
    case noWait = "no-wait"
    case forgetfulVoter = "forgetful-voter"
    case earlyRelease = "early-release"
    case keptLease = "kept-lease"
  }

  private struct Heard {
    var report: WriterReport
    var at: Instant
  }

  package let me: NodeName
  package private(set) var record: WriterRecord?
  private let life: UInt64
  private let fault: Fault?
  private var storedTerm: Term?
  private var isFenced: Bool = false
  private var changedAt: Instant?
  private var request: WriterReport.Request?
  private var verdicts: [String: WriterVerdict]?
  /// By server without a verdict: the ticks since it has none, up to `longestUnknownTickCount`.
  private var unknownTickCounts: [String: Int] = [:]
  private var rivals: RivalPrimaries = RivalPrimaries()
  /// The last report of each member, this one included.
  private var heard: [NodeName: Heard] = [:]
  /// By member: the end of any lease that this voter may have granted.
  private var promises: [NodeName: Instant]
  /// The promises for former writers that were not given back.
  private var formerPromises: [NodeName: Instant]
  /// By voter: the end of its grant for the record's server.
  private var grants: [NodeName: Instant] = [:]

  /// The caller begins with an `Effect.fence`. A restarted voter has forgotten its promises, so it assumes one to every member.
  package init(
    me: NodeName, members: [NodeName], stored: WriterRecord?, life: UInt64, now: Instant, fault: Fault? = nil
  ) {
    (self.me, self.life, self.fault, record, storedTerm) = (me, life, fault, stored, stored?.term)
    promises = fault == .forgetfulVoter ? [:] : members.reduce(into: [:]) { $0[$1] = now + Self.promise }
    formerPromises = promises
  }

  package mutating func handle(_ event: Event, _ view: View, now: Instant) -> [Effect] {
    var effects: [Effect] = []
    let (before, wasGranting): (WriterReport, Bool) = (report(for: me), isGranting)
    var isDue: Bool = false
    let ticks: Int = if case .tick = event { 1 } else { 0 }
    judge(view.servers, ticks: ticks)
    if let servers: [WriterChoice.Server] = view.servers {
      rivals.note(view.expectsOnePrimary ? servers : [], writer: record?.server, ticks: ticks)
    }
    switch event {
    case .tick: isDue = true
    case .viewChanged: break
    case .report(let report, let sender):
      // A member that has just started or returned should not wait for the next tick.
      isDue = !isFresh(sender, now) || heard[sender]?.report.request?.life != report.request?.life
      hear(report, from: sender, now, &effects)
    case .stored(let term): if term == record?.term { storedTerm = term }
    case .fenced: isFenced = true
    case .move(let server):
      if server != record?.server, obstacle(toMoveTo: server, view, now: now) == nil {
        propose(server, "an operator has moved it there", view, now, &effects)
      }
    }
    if view.voters.contains(me), changedAt.map({ now - $0 >= Self.settlingTime }) ?? true,
      let (next, cause) = choice(view, now)?.successor(of: record?.server, but: rivals)
    {
      propose(next.address, cause, view, now, &effects)
    }
    if isDue || (request == nil) != (verdicts == nil) {
      request = verdicts == nil ? nil : WriterReport.Request(life: life, sentAt: now)
    }
    formerPromises = formerPromises.filter { now < $0.value }
    // This member asks itself like any other voter, and then hears its own grant.
    for _ in 0..<2 { hear(report(for: me), from: me, now, &effects) }
    return isDue || report(for: me) != before || isGranting != wasGranting ? effects + [.send] : effects
  }

  package func report(for member: NodeName) -> WriterReport {
    WriterReport(
      record: record, isFenced: isFenced || fault == .earlyRelease, request: request,
      grant: isGranting ? heard[member]?.report.request : nil, verdicts: verdicts)
  }

  /// Until then, the balancer may forward to the record's server. Nil if no majority has granted that.
  package func leaseEnd(_ granters: VoterLists) -> Instant? {
    grants.values.filter { end in granters.isQuorum(grants.filter { $0.value >= end }.keys) }.max()
  }

  package func obstacle(toMoveTo server: String, _ view: View, now: Instant) -> Obstacle? {
    guard let choice: WriterChoice = choice(view, now) else { return .noMajority }
    return choice.isEligible(server) ? nil : .unhealthy
  }

  /// The granters that have not reported lately.
  package func unreachable(_ granters: VoterLists, now: Instant) -> [NodeName] {
    Set(granters.old + granters.new).filter { $0 != me && !isFresh($0, now) }.sorted()
  }

  private var isGranting: Bool {
    record != nil && storedTerm == record?.term && (formerPromises.isEmpty || fault == .noWait)
  }

  private mutating func judge(_ servers: [WriterChoice.Server]?, ticks: Int) {
    let before: [String: Int] = exchange(&unknownTickCounts, with: [:])
    verdicts = servers == nil ? nil : [:]
    for server in servers ?? [] {
      let count: Int? =
        server.verdict == .unknown ? min(before[server.address, default: 0] + ticks, Self.longestUnknownTickCount) : nil
      unknownTickCounts[server.address] = count
      verdicts?[server.address] = count == Self.longestUnknownTickCount ? .down : server.verdict
    }
  }

  private func isFresh(_ member: NodeName, _ now: Instant) -> Bool {
    heard[member].map { now - $0.at <= Self.freshFor } ?? false
  }

  /// Nil without a majority, because this member might then not know the present writer.
  private func choice(_ view: View, _ now: Instant) -> WriterChoice? {
    let present: [NodeName] = view.voters.filter { $0 == me || isFresh($0, now) }
    guard let servers: [WriterChoice.Server] = view.servers, view.granters.isQuorum(present) else { return nil }
    return WriterChoice(
      servers: servers, votes: present.compactMap { $0 == me ? verdicts : heard[$0]?.report.verdicts })
  }

  private mutating func hear(_ report: WriterReport, from sender: NodeName, _ now: Instant, _ effects: inout [Effect]) {
    // A proposer that has lost its last record may use that term again, so the server breaks a tie.
    if let newer: WriterRecord = report.record,
      record.map({ ($0.term, $0.server) < (newer.term, newer.server) }) ?? true
    {
      adopt(newer, now, &effects)
    }
    heard[sender] = Heard(report: report, at: now)
    if report.request != nil { promises[sender] = now + Self.promise }
    guard let record, report.record?.term == record.term, report.record?.server == record.server else { return }
    if report.isFenced { formerPromises[sender] = nil }
    if let grant: WriterReport.Request = report.grant, grant.life == life { grants[sender] = grant.sentAt + Self.lease }
  }

  /// The term rises to the time of day. So a proposal that only its crashed author has stored loses to every later one.
  private mutating func propose(
    _ server: String, _ cause: String, _ view: View, _ now: Instant, _ effects: inout [Effect]
  ) {
    let counter: UInt64 = max((record?.term.counter ?? 0) &+ 1, UInt64(clamping: view.unixMilliseconds))
    let term: Term = Term(counter: counter, node: me)
    adopt(
      WriterRecord(term: term, server: server, cause: cause, unixMilliseconds: view.unixMilliseconds), now, &effects)
  }

  private mutating func adopt(_ newer: WriterRecord, _ now: Instant, _ effects: inout [Effect]) {
    if newer.server != record?.server {
      (formerPromises, isFenced, changedAt) = (promises, false, now)
      if fault != .keptLease { grants = [:] }
      effects.append(.fence)
    }
    record = newer
    effects.append(.store(newer))
  }
}
