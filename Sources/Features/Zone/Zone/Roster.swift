// The servers that one core member hears. Silence is shown at once, but it takes a server out of pools without checks only if the
// fault is likely the server's: not after this member stood still, and not when most servers fall silent together.

package import Primitives

package struct Roster: Sendable {
  package enum State: Sendable {
    /// It has not been heard yet, and still has time to connect.
    case awaited
    case heard
    case silent
    /// It is silent, and pools without checks do without it.
    case out
  }

  package struct Presence: Sendable {
    package fileprivate(set) var state = State.awaited
    package fileprivate(set) var lastHeard: Instant?
    fileprivate var deadline: Instant
    /// Its last report, or the time when this member learned of it.
    fileprivate var since: Instant

    package var isSilent: Bool { state == .silent || state == .out }
  }

  /// Sweeps that lie further apart mean that this member stood still.
  private static let lateness = TimeSpan.seconds(1)
  /// Servers that lose their way at one moment all count as silent within this time.
  private static let together = ZoneTiming.report + ZoneTiming.sweep * 2
  /// After most were silent, the last ones get this long to find their way back.
  private static let recovery = ZoneTiming.connectionSilence + ZoneTiming.arrival

  private var servers: [Serial: Presence] = [:]
  private var lastSweep: Instant
  private var doubtUntil: Instant
  /// The last sweep that found half of all servers unreachable.
  private var outageAt = Instant(nanoseconds: 0)
  package private(set) var out: Set<Serial> = []
  /// More than half of the servers have fallen silent together.
  package private(set) var mostAreSilent = false

  init(now: Instant) {
    lastSweep = now
    doubtUntil = now
  }

  package subscript(serial: Serial) -> Presence? { servers[serial] }

  /// The servers that have been unreachable for `span`. While half of all are unreachable, the cause may be here, so there are none.
  /// The time starts anew after that, since servers return one by one.
  package func expired(after span: TimeSpan, now: Instant) -> [Serial] {
    let silent = servers.filter(\.value.isSilent)
    return isOutage(unreachable: silent.count)
      ? [] : silent.filter { now - max($0.value.since, outageAt) >= span }.keys.sorted()
  }

  /// One unreachable server beside a reachable one is no outage.
  private func isOutage(unreachable count: Int) -> Bool {
    2 * count >= servers.count && (count, servers.count) != (1, 2)
  }

  mutating func add(_ serial: Serial, now: Instant) {
    if servers[serial] == nil { servers[serial] = Presence(deadline: now + ZoneTiming.arrival, since: now) }
  }

  mutating func add(out serial: Serial, now: Instant) {
    servers[serial] = Presence(state: .out, deadline: now, since: now)
    out.insert(serial)
  }

  mutating func remove(_ serial: Serial) {
    servers[serial] = nil
    out.remove(serial)
  }

  /// True if the server was silent.
  mutating func hear(_ serial: Serial, now: Instant) -> Bool {
    guard let index = servers.index(forKey: serial) else { return false }
    let before = servers.values[index]
    servers.values[index] = Presence(state: .heard, lastHeard: now, deadline: now + ZoneTiming.silence, since: now)
    if before.state == .out { out.remove(serial) }
    return before.isSilent
  }

  /// This member has caused a silence itself, so every server gets more time.
  mutating func excuse(until: Instant) {
    servers = servers.mapValues {
      Presence(state: $0.state, lastHeard: $0.lastHeard, deadline: max($0.deadline, until), since: $0.since)
    }
  }

  /// Returns the servers that have just fallen silent.
  mutating func sweep(now: Instant) -> [Serial] {
    let pause = now - lastSweep
    lastSweep = now
    // After a long pause the servers have given their connections up.
    if pause > Self.lateness {
      excuse(until: now + (pause > ZoneTiming.echo - ZoneTiming.report ? ZoneTiming.arrival : ZoneTiming.silence))
    }
    var fallen: [Serial] = []
    var overdue: [Serial] = []
    var silentCount = 0
    for (serial, presence) in servers {
      if presence.state == .silent {
        silentCount += 1
        if now >= presence.deadline + Self.together { overdue.append(serial) }
      } else if presence.state != .out, now >= presence.deadline {
        fallen.append(serial)
      }
    }
    for serial in fallen { servers[serial]?.state = .silent }
    mostAreSilent = 2 * (silentCount + fallen.count) > servers.count - out.count
    if isOutage(unreachable: silentCount + fallen.count + out.count) { outageAt = now }
    if mostAreSilent { doubtUntil = now + Self.recovery }
    if now >= doubtUntil {
      for serial in overdue { servers[serial]?.state = .out }
      out.formUnion(overdue)
    }
    return fallen.sorted()
  }
}
