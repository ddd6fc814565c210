// Which term wrote which part of the data. The marks stand in the comment on the role that replicates: there they are part of the data
// themselves, so that a copy has a mark exactly if it has what the mark speaks of. Timelines cannot tell, since two promotions that
// begin at one place get the same number.

internal import Kernel
internal import Services

struct Marks {
  static let prefix = "Afloat: written by "

  /// `5.n1@22020256 7.n2@50332008`, oldest first.
  var stretches: [Stretch] = []

  init() {}

  init(comment: String?) {
    guard let comment, comment.hasPrefix(Self.prefix) else { return }
    for word in comment.dropFirst(Self.prefix.count).split(separator: " ") {
      let parts = word.split(separator: "@")
      if parts.count == 2, let start = UInt64(parts[1]) {
        stretches.append(Stretch(term: Term(parts[0]), start: start))
      }
    }
  }

  /// A new leader writes from the newest of its timelines on. Those between that and the last mark are of promotions that died before
  /// they could mark them. False: everything is marked already.
  mutating func add(_ term: Term, switches: [UInt64], end: UInt64) -> Bool {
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

  static let question =
    "shobj_description((select oid from pg_roles where rolname = '\(DebianCluster.role)'), 'pg_authid')"

  /// With the timelines that began later than the last mark and before `applied`: a promotion that died before it could mark them.
  func history(_ identity: String, switches: [UInt64], end: UInt64, applied: UInt64) -> History {
    let marked = stretches.last?.start ?? 0
    let unmarked = switches.filter { $0 > marked && $0 < applied }.map { Stretch(term: nil, start: $0) }
    let first = stretches.first?.start == 0 ? [] : [Stretch(term: nil, start: 0)]
    return History(identity: identity, stretches: first + stretches + unmarked, end: end, applied: applied)
  }
}

extension DebianCluster {
  /// The name of the history file of the newest timeline that has a segment here.
  private var ownHistory: String? {
    Files.entries(of: "\(data)/pg_wal").filter { $0.utf8.count == 24 && $0.allSatisfy(\.isHexDigit) }.max()
      .map { "\($0.prefix(8)).history" }
  }

  /// A follower also fetches the history files of timelines that it cannot enter, and would refuse to start with them.
  func forgetLaterTimelines() throws(HookEnd) {
    guard let ownHistory else { return }
    let later = Files.entries(of: "\(data)/pg_wal").filter { $0.hasSuffix(".history") && $0 > ownHistory }
    try remove(later.map { "\(data)/pg_wal/\($0)" })
  }

  /// Where the timelines of this copy began.
  var switches: [UInt64] {
    guard let ownHistory, let bytes = try? Files.read("\(data)/pg_wal/\(ownHistory)") else { return [] }
    return Self.switches(in: String(decoding: bytes, as: UTF8.self))
  }

  /// Lines of `TIMELINE<tab>HIGH/LOW<tab>reason`.
  static func switches(in text: String) -> [UInt64] {
    text.split(separator: "\n").compactMap { line in
      let parts = line.split(separator: "\t")
      guard parts.count >= 2, UInt32(parts[0]) != nil else { return nil }
      let halves = parts[1].split(separator: "/").compactMap { UInt64($0, radix: 16) }
      return halves.count == 2 ? halves[0] << 32 | halves[1] : nil
    }
  }
}

extension Files {
  /// The names in a folder; none if it cannot be read.
  static func entries(of folder: String) -> [String] { (try? names(in: folder)) ?? [] }
}
