// One server's life cycle, as one core member knows it. Reachability, health and drains are separate facts, and the stages follow
// from them. Only a report of the server's own agent, to any member, leads back.
//
//   unreachable ──down──▶ lost ──`goneAfter`──▶ gone ──`forget_after`──▶ forgotten
//
// A rebooting server is drained and lost, so a drain delays the last two stages.

package import Primitives

package struct ServerLife: Sendable {
  package enum Contact: Sendable {
    /// It has not been heard yet, and still has time to connect.
    case awaited
    case heard
    case silent
    /// It is silent, and pools without checks do without it.
    case out
  }

  package enum Health: Equatable, Sendable {
    case unknown
    /// Some pool's check has passed at this time.
    case passing(at: Instant)
    /// It fails the checks of all its pools.
    case failing
    /// No pool checks it, and none sends it clients.
    case unused
  }

  enum Drain: Sendable {
    /// It has no drain, or is leaving the zone.
    case absent
    /// A reboot may follow, or a termination.
    case plain
    /// It keeps its turn and its registration, or an update that breaks the boot would take one server after another.
    case forReboot
  }

  package private(set) var contact: Contact = .awaited
  package private(set) var lastHeard: Instant?
  /// It has been both unreachable and down. Its address may be another machine's now, so passing checks prove nothing.
  package private(set) var isLost: Bool = false
  /// It has been down since another member last vouched for its agent. It is lost unless that member vouches again in time.
  package private(set) var isLossDue: Bool = false
  /// It counts for no limit any more.
  package private(set) var isGone: Bool = false
  private var drain: Drain = .absent
  /// An operator has taken it out of a pool.
  private var isTakenOut: Bool = false
  /// Observed only while it is silent.
  private var health: Health = .unknown
  private var lastPass: Instant?
  private var failingSince: Instant?
  private var goneAt: Instant?
  /// Its last report, or the time when this member learned of it.
  private var since: Instant
  private var deadline: Instant
  /// The time at which it fell silent, in this life of the member.
  private var fellAt: Instant?
  /// The last time at which another member said that it hears the agent.
  private var vouchedAt: Instant?
  /// The time for which it has been absent with its present `drain`, without the times at which the cause may have been here.
  private var absence: TimeSpan = .zero

  init(now: Instant) { (since, deadline) = (now, now + ZoneTiming.arrival) }

  /// As this member has stored it.
  init(isOut: Bool, isLost: Bool, now: Instant) {
    self.init(now: now)
    self.isLost = isLost
    if isOut { (contact, deadline) = (.out, now) }
  }

  package var isSilent: Bool { contact == .silent || contact == .out }
  /// Neither its agent nor its application gives a sign of life.
  var isAbsent: Bool { isSilent && (isLost || health == .unused) }

  /// False while its machine may have ended before that moment.
  func hasRun(since moment: Instant) -> Bool { [lastHeard, lastPass].contains { $0 ?? moment > moment } }

  /// False while another machine may have its address. A server without checks is never lost, so only its agent can show this.
  func ownsAddress(now: Instant) -> Bool {
    if case .passing = health { return !isLost }
    return !isLost && lastHeard.map { now - $0 < ZoneTiming.silence } == true
  }

  /// Whether its application has outlived its agent by this time.
  func hasServedAlone(for span: TimeSpan) -> Bool { lastPass.map { $0 > since + span } ?? false }

  private var isAbandoned: Bool { isAbsent && !isTakenOut }

  func isRecentLoss(now: Instant) -> Bool { fellAt.map { now < $0 + ZoneTiming.goneAfter } ?? false }
  func isOverdue(by span: TimeSpan, now: Instant) -> Bool { contact == .silent && now >= deadline + span }
  func hasExpired(after span: TimeSpan) -> Bool {
    isAbandoned && drain != .forReboot && absence >= (drain == .absent ? span : max(span, ZoneTiming.longestReboot))
  }
  func hasFailed(before moment: Instant) -> Bool { failingSince.map { $0 < moment } ?? false }

  // MARK: Events

  mutating func hear(now: Instant) {
    let drain: Drain = drain
    self = ServerLife(now: now)
    (contact, lastHeard, deadline, self.drain) = (.heard, now, now + ZoneTiming.silence, drain)
  }

  mutating func follow(_ drain: Drain) {
    if drain != self.drain { (self.drain, absence, goneAt) = (drain, .zero, nil) }
  }

  mutating func excuse(until: Instant) { deadline = max(deadline, until) }

  /// True if it has just fallen silent.
  mutating func checkDeadline(now: Instant) -> Bool {
    guard !isSilent, now >= deadline else { return false }
    (contact, fellAt) = (.silent, now)
    return true
  }

  mutating func takeOut() { contact = .out }

  mutating func observe(_ health: Health, isTakenOut: Bool, now: Instant) {
    (self.health, self.isTakenOut) = (health, isTakenOut)
    failingSince = health == .failing ? failingSince ?? now : nil
    if case .passing(let time) = health, !isLost { lastPass = time }
  }

  /// False if it is lost already, or if its agent is known to run.
  mutating func lose(now: Instant) -> Bool {
    guard !isLost, contact != .heard else { return false }
    isLossDue = vouchedAt.map { now - $0 <= ZoneTiming.silenceReport * 2 } ?? false
    isLost = !isLossDue
    return isLost
  }

  mutating func vouch(now: Instant) {
    (isLost, isLossDue, vouchedAt, absence, goneAt) = (false, false, now, .zero, nil)
  }

  /// `span` of its silence has been its own fault.
  mutating func age(by span: TimeSpan, forgetAfter: TimeSpan?, now: Instant) {
    absence = isAbandoned ? absence + span : .zero
    goneAt = isAbandoned ? goneAt ?? now + ZoneTiming.goneAfter : nil
    let turn: TimeSpan = min(forgetAfter ?? ZoneTiming.longestReboot, ZoneTiming.longestReboot)
    let keepsTurn: Bool = drain == .forReboot || drain == .plain && absence < turn
    isGone = !keepsTurn && goneAt.map { now >= $0 } == true
  }
}
