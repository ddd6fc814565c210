// The cluster's state, made of the facts of all nodes in reach, and the time that each state has lasted.

internal import Primitives

/// The facts of one node.
struct Sight: Sendable {
  let facts: [String: Fact]
  /// Covers keys and states only, since texts hold running times.
  let digest: UInt64

  init(_ list: [Fact]) {
    var list = list
    if list.count > Fact.maximumCount {
      list.sort { ($0.urgency, $0.subject) < ($1.urgency, $1.subject) }
      let room = Fact.maximumCount - AlertKind.allCases.count
      list = list.prefix(room) + AlertKind.allCases.dropFirst(list[room].urgency).map { Fact.unknown($0) }
    }
    facts = Dictionary(list.map { ($0.key, $0) }) { first, _ in first }
    digest = facts.reduce(1) { $0 ^ StableHash.hash("\($1.key) \($1.value.state)") }
  }

  func canJudge(_ key: String) -> Bool {
    if let fact = facts[key] { return !fact.isUnknown }
    return !key.indices.contains { key[$0] == "/" && facts[String(key[...$0])]?.isUnknown == true }
  }
}

struct Picture: Sendable {
  struct Track: Sendable {
    /// After this many short states in a row, each one counts at once.
    private static let restlessCount = 4
    /// The same for moves that get a longer time, because a paused holder may return.
    private static let restlessMoveCount: Int = 20

    var fact: Fact
    /// The origin of a move that happens before the ledger has a record.
    let firstState: String
    var since: Instant
    var isDisputed: Bool
    var blips = 0

    func isSettled(_ now: Instant) -> Bool {
      var patience = fact.state == Fact.good ? AlertTiming.settle : fact.patience
      if blips >= Self.restlessCount, patience <= AlertTiming.settle { patience = .zero }
      if blips >= Self.restlessMoveCount, fact.isMove { patience = .zero }
      return now - since >= max(patience, isDisputed ? AlertTiming.settleDisputed : .zero)
    }

    fileprivate mutating func follow(_ next: Fact, isDisputed: Bool, _ now: Instant) {
      if next.state != fact.state {
        let longestBlip: TimeSpan = max(AlertTiming.settle, fact.isMove ? fact.patience : .zero)
        if now - since > AlertTiming.blipMemory { blips = 0 } else if now - since <= longestBlip { blips += 1 }
        since = now
      } else if isDisputed, !self.isDisputed {
        since = now
      }
      (fact, self.isDisputed) = (next, isDisputed)
    }
  }

  /// A subject has no track while no node can judge it, or once it has been good for long.
  private(set) var tracks: [String: Track] = [:]
  /// Problems that no node has judged since a moment ago. Their delay goes on afterwards, or a lossy link would keep restarting it.
  private var suspended: [String: (track: Track, at: Instant)] = [:]

  /// `sights` are in the order of their names. `open` are the ledger's problems, whose end must be noticed.
  mutating func update(_ sights: [(node: NodeName, sight: Sight)], open: [Fact], now: Instant) {
    var subjects = tracks.filter { $1.fact.state != Fact.good || now - $1.since <= AlertTiming.blipMemory }
      .mapValues(\.fact)
    for fact in open { subjects[fact.key] = fact }
    for (_, sight) in sights {
      for (key, fact) in sight.facts where !fact.isUnknown { subjects[key] = fact }
    }
    var next: [String: Track] = [:]
    for (key, known) in subjects {
      guard let (fact, isDisputed) = Self.judge(key, known, sights.filter { $0.sight.canJudge(key) }) else { continue }
      var track: Track =
        tracks[key] ?? resume(fact, now: now)
        ?? Track(fact: fact, firstState: fact.state, since: now, isDisputed: isDisputed)
      track.follow(fact, isDisputed: isDisputed, now)
      next[key] = track
    }
    suspended = suspended.filter { next[$0.key] == nil && now - $0.value.at < AlertTiming.suspension }
    for (key, track) in tracks
    where next[key] == nil && track.fact.isProblem && track.fact.patience > AlertTiming.settle {
      suspended[key] = (track, now)
    }
    tracks = next
  }

  private func resume(_ fact: Fact, now: Instant) -> Track? {
    guard let entry = suspended[fact.key], entry.track.fact.state == fact.state else { return nil }
    var track: Track = entry.track
    track.since = track.since + (now - entry.at)
    return track
  }

  /// One witness is enough for a problem. Among different states the most frequent one counts.
  private static func judge(_ key: String, _ known: Fact, _ judges: [(node: NodeName, sight: Sight)])
    -> (Fact, isDisputed: Bool)?
  {
    let claims = judges.compactMap { judge in judge.sight.facts[key].map { (node: judge.node, fact: $0) } }
    let byState = Dictionary(grouping: claims) { $0.fact.state }
    guard let most = byState.max(by: { ($0.value.count, $1.key) < ($1.value.count, $0.key) })?.value else {
      var ended = known
      ended.state = Fact.good
      return known.isMove || judges.isEmpty ? nil : (ended, false)
    }
    var fact = (most.first { !$0.fact.text.isEmpty } ?? most[0]).fact
    if most.contains(where: { $0.fact.isPlanned == true }) { fact.isPlanned = true }
    let isDisputed = 2 * most.count <= (fact.isMove ? claims.count : judges.count)
    if isDisputed, !fact.isMove {
      fact.text = Fact.line("\(fact.text) (seen by \(most.map(\.node.text).joined(separator: ", ")) only)")
    }
    return (fact, isDisputed)
  }
}
