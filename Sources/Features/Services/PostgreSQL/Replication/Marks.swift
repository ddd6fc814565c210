// Which term wrote which part of the data. The marks are part of the data themselves, so that a copy has a mark exactly if it has
// what the mark speaks of. Timelines cannot tell, since two promotions that begin at one place get the same number.
//
// They stand in the comment on the tablespace pg_global, which replicates and which no dump contains. Earlier releases stored them
// in the comment on the role that replicates, and the leader moves them from there.

internal import Kernel
internal import Services

struct Marks: Sendable {
  static let prefix = "Afloat: written by "

  /// `5.n1@22020256 7.n2@50332008`, oldest first.
  var stretches: [Stretch] = []
  /// The role has marks, which `statements` remove.
  private(set) var areOnRole = false
  /// Only the role has marks: they are of an older release, or came with a dump of another cluster.
  private(set) var areInherited = false

  /// The role's marks count only where they continue the others, because a restored dump sets them back.
  init(comment: String? = nil, ofRole roleComment: String? = nil) {
    let (own, ofRole) = (Self.stretches(in: comment), Self.stretches(in: roleComment))
    stretches = own.last.map(ofRole.contains) ?? true ? ofRole : own
    areOnRole = !ofRole.isEmpty
    areInherited = own.isEmpty
  }

  private static func stretches(in comment: String?) -> [Stretch] {
    guard let comment, comment.hasPrefix(prefix) else { return [] }
    return comment.dropFirst(prefix.count).split(separator: " ").compactMap { word in
      let parts = word.split(separator: "@")
      return parts.count == 2 ? UInt64(parts[1]).map { Stretch(term: Term(parts[0]), start: $0) } : nil
    }
  }

  /// A new leader writes from the newest of its timelines on. Those between that and the last mark are of promotions that died before
  /// they could mark them. False: everything is marked already.
  mutating func add(_ term: Term, switches: [UInt64], end: UInt64) -> Bool {
    if areInherited, stretches.contains(where: { $0.start > end || $0.term.map { $0 > term } ?? false }) {
      stretches = []
    }
    let marked = stretches.last?.start ?? 0
    let begun = switches.filter { $0 > marked }
    guard stretches.last?.term != term || !begun.isEmpty else { return false }
    let start = begun.last ?? (stretches.isEmpty ? 0 : end)
    stretches += begun.dropLast().map { Stretch(term: nil, start: $0) }
    stretches.append(Stretch(term: term, start: start))
    return true
  }

  /// The position at which these marks left a term in which the copy went on. Nil for any other copy, whose timelines need not mean the
  /// same as ours, as `pg_rewind` believes.
  func fork(of copy: History) -> UInt64? {
    guard let last = copy.stretches.last, last.term != nil, let place = stretches.dropLast().lastIndex(of: last),
      copy.applied > stretches[place + 1].start
    else { return nil }
    return stretches[place + 1].start
  }

  var comment: String {
    Self.prefix
      + stretches.suffix(History.maximumStretches).map { "\($0.term?.description ?? "-")@\($0.start)" }.joined(
        separator: " ")
  }

  static let question = """
    shobj_description((select oid from pg_tablespace where spcname = 'pg_global'), 'pg_tablespace'),
    shobj_description((select oid from pg_roles where rolname = '\(DebianCluster.role)'), 'pg_authid')
    """

  var ownStatement: String { "comment on tablespace pg_global is '\(comment)'" }
  /// If the role kept another cluster's marks, they might later seem to continue ours.
  var statements: [String] { [ownStatement] + (areOnRole ? ["comment on role \(DebianCluster.role) is null"] : []) }

  /// The marks of WAL up to `end` that is received and not yet replayed, taken from the leader that sent it. Nil: they are unknown.
  func continued(by leader: Marks?, switches: [UInt64], end: UInt64) -> Marks? {
    var all = self
    if let leader, let last = stretches.last, let place = leader.stretches.lastIndex(of: last) {
      let later = leader.stretches[(place + 1)...].filter { $0.start < end }
      // A leader that restarts begins a new term on the same timeline.
      let steps = zip([last] + later, later)
      guard steps.allSatisfy({ switches.contains($1.start) || $0.term?.node == $1.term?.node }) else { return nil }
      all.stretches += later
    }
    let marked = all.stretches.last?.start ?? 0
    return switches.contains { $0 > marked && $0 < end } ? nil : all
  }

  /// With the timelines that began later than the last mark and before `applied`: a promotion that died before it could mark them.
  func history(_ identity: String, switches: [UInt64], end: UInt64, applied: UInt64) -> History {
    let marked = stretches.last?.start ?? 0
    let unmarked = switches.filter { $0 > marked && $0 < applied }.map { Stretch(term: nil, start: $0) }
    let first = stretches.first?.start == 0 ? [] : [Stretch(term: nil, start: 0)]
    return History(identity: identity, stretches: first + stretches + unmarked, end: end, applied: applied)
  }
}

extension DebianCluster {
  /// A follower also fetches the history files of timelines that it cannot enter, and would refuse to start with them.
  func forgetLaterTimelines() throws(HookEnd) {
    if let segment = wal.unfinishedSegment { try remove(["\(wal.path)/\(segment.name)"]) }
    guard let timeline = wal.segments.map(\.timeline).max() else { return }
    let own = WALDirectory.historyFile(of: timeline)
    try remove(Files.entries(of: wal.path).filter { $0.hasSuffix(".history") && $0 > own }.map { "\(wal.path)/\($0)" })
  }
}
