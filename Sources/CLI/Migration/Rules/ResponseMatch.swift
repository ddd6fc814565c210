// The `match` of an entry in `headers.on_response`, and the criteria on responses that it comes from.

struct ResponseMatch: Hashable {
  /// Both programs pass on any status of three digits.
  static let allStatuses = 100...999

  private var statuses = Array(allStatuses)
  private var present: [String] = []
  private var absent: [String] = []

  /// The matches for a disjunction, or nil if one of them would need two `not`s.
  /// Unless they may overlap, no response fits two of them.
  static func list(_ alternatives: [Match], mayOverlap: Bool) -> [ResponseMatch]? {
    var all: [ResponseMatch] = []
    for (index, match) in alternatives.enumerated() {
      guard let pieces = mayOverlap ? [match] : remainder(of: match, after: alternatives[..<index]) else { return nil }
      all += pieces.map(ResponseMatch.init).filter { !$0.statuses.isEmpty }
    }
    return all.allSatisfy { $0.absent.count <= 1 } ? all.distinct : nil
  }

  /// Disjoint pieces: each fails one test of an earlier match, and passes the tests before that one.
  private static func remainder(of match: Match, after earlier: ArraySlice<Match>) -> [Match]? {
    earlier.reduce([match]) { (pieces: [Match]?, other) in
      let failures = other.negated
      return pieces?.and(failures.indices.flatMap { Array(failures[..<$0]).negated?.and([failures[$0]]) ?? [] })
    }
  }

  init(_ match: Match) {
    for (criteria, isRequired) in [(match.required, true), (match.excluded, false)] {
      for criterion in criteria {
        if case .responseHeader(let name) = criterion.subject {
          if isRequired { present.append(name) } else { absent.append(name) }
        } else {
          statuses.removeAll { status in criterion.values.contains { $0.covers(.exact("\(status)")) } != isRequired }
        }
      }
    }
  }

  var isAlways: Bool { statuses.count == Self.allStatuses.count && present.isEmpty && absent.isEmpty }

  var yaml: YAML? {
    func headers(_ names: [String]) -> YAML? { names.reduce(into: Mapping()) { $0[$1] = .text("*") }.value }
    let all = Set(statuses)
    let ranges = zip(statuses.filter { !all.contains($0 - 1) }, statuses.filter { !all.contains($0 + 1) })
      .map { YAML.word($0 == $1 ? "\($0)" : "\($0)-\($1)") }
    return .of([
      "status": isAlways || statuses.count < Self.allStatuses.count ? .list(ranges) : nil,
      "header": headers(present), "not": .of(["header": headers(absent)]),
    ])
  }
}

extension Bounds {
  /// A whole class of statuses becomes one prefix, which keeps the criterion short.
  init(statuses: [Int]) {
    let values = statuses.map { $0 / 100 }.distinct.flatMap { first -> [Criterion.Value] in
      let own = statuses.filter { $0 / 100 == first }
      return own.count == 100 ? [.prefix("\(first)")] : own.map { .exact("\($0)") }
    }
    self.init(.status, values)
  }
}

extension Match {
  /// The criteria on the response, or those on the request.
  func part(ofResponse: Bool) -> Match {
    func belongs(_ criterion: Criterion) -> Bool {
      switch criterion.subject {
      case .status, .responseHeader: ofResponse
      default: !ofResponse
      }
    }
    return Match(required: required.filter(belongs), excluded: excluded.filter(belongs))
  }
}
