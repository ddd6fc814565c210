// The algebra of conditions. A `Criterion` compares one property of a request with alternatives, and a `Match` is a
// conjunction of criteria and negated criteria. A list of matches is their disjunction.

import Primitives

struct Criterion: Hashable {
  enum Subject: Hashable {
    case host, sni, path, method, source, peer
    case header(String)
    /// For these two, the empty prefix stands for any value.
    case certificate
    case parameter(String)
    /// These two belong to `headers.on_response`, which is given only the presence of a header.
    case status
    case responseHeader(String)
  }

  enum Value: Hashable {
    case exact(String)
    case prefix(String)
    case suffix(String)
    case network(AddressPrefix)
    /// The path of an address list, whose entries may change after the import.
    case list(String)
    case pattern(String)

    func covers(_ other: Value) -> Bool {
      switch (self, other) {
      case (.prefix(let start), .prefix(let text)), (.prefix(let start), .exact(let text)): text.hasPrefix(start)
      case (.suffix(let end), .suffix(let text)), (.suffix(let end), .exact(let text)): text.hasSuffix(end)
      case (.network(let wide), .network(let narrow)): wide.length <= narrow.length && wide.contains(narrow.address)
      default: self == other
      }
    }
  }

  var subject: Subject
  var values: [Value]

  /// Two plain values of one subject are either nested or disjoint. Patterns and lists are opaque.
  var isPlain: Bool {
    values.allSatisfy {
      switch $0 {
      case .pattern, .list: false
      default: true
      }
    }
  }

  var lists: [String] { values.compactMap { if case .list(let path) = $0 { path } else { nil } } }

  /// Those of the values that this criterion covers. Exact values and patterns cover only themselves, so a set finds them.
  private func covered(_ others: [Value]) -> [Value] {
    guard values.count > 1, others.count > 1 else { return others.filter { one in values.contains { $0.covers(one) } } }
    let equal: Set<Value> = Set(values)
    let wide: [Value] = values.filter {
      switch $0 {
      case .prefix, .suffix, .network: true
      case .exact, .list, .pattern: false
      }
    }
    return others.filter { one in equal.contains(one) || wide.contains { $0.covers(one) } }
  }

  func covers(_ other: Criterion) -> Bool {
    subject == other.subject && (self == other || covered(other.values).count == other.values.count)
  }

  /// Nil where one criterion cannot express both.
  func intersection(_ other: Criterion) -> Criterion? {
    guard subject == other.subject, isPlain, other.isPlain else { return nil }
    return Criterion(subject: subject, values: (other.covered(values) + covered(other.values)).distinct)
  }
}

struct Match: Hashable {
  var required: [Criterion] = []
  /// At most one for each subject.
  var excluded: [Criterion] = []

  /// Nil if no request can fit both.
  func and(_ other: Match) -> Match? {
    var result = self
    for new in other.required where !result.required.contains(where: new.covers) {
      var narrowed = new
      result.required.removeAll { old in
        guard let both = old.intersection(narrowed) else { return false }
        narrowed = both
        return true
      }
      if narrowed.values.isEmpty { return nil }
      result.required.append(narrowed)
    }
    for new in other.excluded {
      if let place = result.excluded.firstIndex(where: { $0.subject == new.subject }) {
        result.excluded[place].values = (result.excluded[place].values + new.values).distinct
      } else {
        result.excluded.append(new)
      }
    }
    let required = result.required
    if result.excluded.contains(where: { required.contains(where: $0.covers) }) { return nil }
    result.excluded.removeAll { one in required.contains { $0.intersection(one)?.values.isEmpty == true } }
    return result
  }

  /// True only where it is certain.
  func covers(_ other: Match) -> Bool {
    required.allSatisfy { other.required.contains(where: $0.covers) } && other.and(self) == other
  }

  var negated: [Match] { required.map { Match(excluded: [$0]) } + excluded.map { Match(required: [$0]) } }
}

extension [Match] {
  /// A longer disjunction is given up as nil.
  static let maximumCount = 256

  func and(_ other: [Match]) -> [Match]? {
    guard count * other.count <= Self.maximumCount else { return nil }
    return flatMap { one in other.compactMap(one.and) }.distinct
  }

  func or(_ other: [Match]) -> [Match] {
    var result = self
    for new in other {
      let place = result.firstIndex { $0.onlySubject != nil && $0.onlySubject == new.onlySubject }
      if let place {
        result[place].required[0].values = (result[place].required[0].values + new.required[0].values).distinct
      } else {
        result.append(new)
      }
    }
    return result.contains(Match()) ? [Match()] : result
  }

  var negated: [Match]? { reduce([Match()]) { $0?.and($1.negated) } }
}

extension Match {
  fileprivate var onlySubject: Criterion.Subject? {
    required.count == 1 && excluded.isEmpty ? required[0].subject : nil
  }
}
