// Finds the moves of VIPs in this member's own view of the election. Heartbeats carry no cause, so the new holder sends it, and
// the event waits a moment for that message. The status shows the same cause.

package import Control
package import Primitives

package struct MoveTracker: Sendable {
  package enum Effect: Equatable, Sendable {
    /// This member has become the holder.
    case announce(vip: String, cause: String)
    case record(vip: String, cause: String)
  }

  private struct Move {
    var from: NodeName?
    var to: NodeName
    var at: Instant
    /// As far as this member's elector knows it.
    var cause: String
  }

  private struct Announcement {
    var holder: NodeName
    var cause: String
    var at: Instant
  }

  private struct Track {
    /// The last one, also while the VIP has no holder.
    var holder: NodeName?
    var isHeldHere: Bool = false
    var waiting: Move?
    var announcement: Announcement?
  }

  /// A move and its announcement wait this long for each other. An older release or a broken channel announces nothing.
  package static let timeout: TimeSpan = .seconds(1)

  /// At this many causes from one member, those of VIPs that are not configured here are dropped.
  private static let maximumCauseCount: Int = 512

  private let node: NodeName
  /// The latest cause that each connected member has sent, by VIP. It may arrive before the elector's first report.
  private var causes: [NodeName: [String: String]] = [:]
  /// By VIP of this member's configuration.
  private var tracks: [String: Track] = [:]

  package init(node: NodeName) { self.node = node }

  package mutating func hear(vip: String, from holder: NodeName, cause: String, now: Instant) -> [Effect] {
    var known: [String: String] = causes.removeValue(forKey: holder) ?? [:]
    if known.count >= Self.maximumCauseCount { known = known.filter { tracks[$0.key] != nil } }
    known[vip] = cause
    causes[holder] = known
    tracks[vip]?.announcement = Announcement(holder: holder, cause: cause, at: now)
    return finishMove(of: vip, now: now)
  }

  /// Without a channel, the member's next gain would go unheard. It sends its causes again when it connects.
  package mutating func lose(_ member: NodeName) { causes[member] = nil }

  /// Why the holder has the VIP: by its own account if that is known, and otherwise as this member's elector saw it.
  package func cause(of vip: VIPStatus) -> String {
    guard let holder: NodeName = vip.holder, vip.toldBy == nil else { return vip.cause }
    if holder == node { return vip.wasVacant ? "\(vip.cause), and \(node) was first in line" : vip.cause }
    // Until a move's announcement arrives, the kept cause is that of an earlier gain.
    guard let track: Track = tracks[vip.name], track.holder == holder, track.waiting?.from == nil else {
      return vip.cause
    }
    return causes[holder]?[vip.name] ?? vip.cause
  }

  /// `vips` is nil while the elector does not report.
  package mutating func observe(_ vips: [VIPStatus]?, now: Instant) -> [Effect] {
    var effects: [Effect] = []
    if let vips {
      let names: Set<String> = Set(vips.map(\.name))
      tracks = tracks.filter { names.contains($0.key) }
      for vip in vips { effects += observe(vip, now: now) }
    }
    let waiting: [String] = tracks.filter { $0.value.waiting != nil }.keys.sorted()
    return effects + waiting.flatMap { finishMove(of: $0, now: now) }
  }

  private mutating func observe(_ vip: VIPStatus, now: Instant) -> [Effect] {
    var effects: [Effect] = []
    let before: Track = tracks[vip.name] ?? Track()
    tracks[vip.name, default: before].isHeldHere = vip.holder == node
    if let holder: NodeName = vip.holder, holder != before.holder {
      effects += finishMove(of: vip.name, now: now, mayWait: false)
      tracks[vip.name]?.holder = holder
      if holder != node { tracks[vip.name]?.waiting = Move(from: before.holder, to: holder, at: now, cause: vip.cause) }
    }
    if vip.holder == node, !before.isHeldHere { effects.append(.announce(vip: vip.name, cause: cause(of: vip))) }
    return effects
  }

  private mutating func finishMove(of vip: String, now: Instant, mayWait: Bool = true) -> [Effect] {
    guard var move: Move = tracks[vip]?.waiting else { return [] }
    if let told: Announcement = tracks[vip]?.announcement, told.holder == move.to, move.at - told.at < Self.timeout {
      move.cause = told.cause
      tracks[vip]?.announcement = nil
    } else if mayWait, now - move.at < Self.timeout {
      return []
    }
    tracks[vip]?.waiting = nil
    return move.from.map { [.record(vip: vip, cause: "from \($0) to \(move.to): \(move.cause)")] } ?? []
  }
}
