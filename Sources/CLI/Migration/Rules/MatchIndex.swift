// Finds the matches that can concern another one, so that a table of many sites needs no comparison of all pairs. Two plain values
// overlap only if the key of one begins the key of the other. A tree of the keys of one subject therefore has all candidates.

import Primitives

struct MatchIndex {
  private struct Node {
    var places: [Int] = []
    var children: [UInt8: Int] = [:]
  }

  private let subject: Criterion.Subject?
  private var nodes: [Node] = [Node()]
  /// The matches without a criterion on the subject, and those with only patterns or lists.
  private var unbounded: [Int] = []
  private var opaque: [Int] = []

  /// Starts empty, with the subject that tells these matches apart best.
  init(for matches: [Match]) {
    let criteria: [Criterion] = matches.flatMap(\.required).distinct
    let counts: [Criterion.Subject: Int] = Dictionary(criteria.map { ($0.subject, 1) }, uniquingKeysWith: +)
    subject = criteria.map(\.subject).max { counts[$0, default: 0] < counts[$1, default: 0] }
  }

  /// A place that is added twice stands for either match.
  mutating func add(_ match: Match, at place: Int) {
    guard let criterion: Criterion = criterion(of: match) else { return unbounded.append(place) }
    if !criterion.isPlain { opaque.append(place) }
    for value in criterion.values {
      var node: Int = 0
      for byte in key(of: value) {
        let next: Int = nodes[node].children[byte] ?? nodes.count
        if next == nodes.count {
          nodes[node].children[byte] = next
          nodes.append(Node())
        }
        node = next
      }
      nodes[node].places.append(place)
    }
  }

  /// Includes every match that covers this one.
  func places(covering match: Match) -> [Int] {
    let firsts: [Criterion.Value] = match.required.filter { $0.subject == subject }.compactMap(\.values.first)
    return unbounded + firsts.flatMap(path).flatMap { nodes[$0].places }
  }

  /// Includes every match that shares a request with this one, in ascending order. Nil stands for all.
  func places(meeting match: Match) -> [Int]? {
    guard let criterion: Criterion = criterion(of: match), criterion.isPlain else { return nil }
    var found: Set<Int> = Set(unbounded + opaque)
    for value in criterion.values {
      let passed: [Int] = path(of: value)
      for node in passed { found.formUnion(nodes[node].places) }
      if case .exact = value { continue }
      var below: [Int] =
        passed.count > key(of: value).count ? Array(nodes[passed[passed.count - 1]].children.values) : []
      while let node: Int = below.popLast() {
        found.formUnion(nodes[node].places)
        below += nodes[node].children.values
      }
    }
    return found.sorted()
  }

  private func criterion(of match: Match) -> Criterion? {
    match.required.first { $0.subject == subject && $0.isPlain } ?? match.required.first { $0.subject == subject }
  }

  /// The nodes from the root towards the value, as far as they exist.
  private func path(of value: Criterion.Value) -> [Int] {
    var passed: [Int] = [0]
    for byte in key(of: value) {
      guard let next: Int = nodes[passed[passed.count - 1]].children[byte] else { break }
      passed.append(next)
    }
    return passed
  }

  /// Only names have suffixes, and they have no prefixes.
  private func key(of value: Criterion.Value) -> [UInt8] {
    switch value {
    case .exact(let text), .prefix(let text), .suffix(let text):
      return subject == .host || subject == .sni ? text.utf8.reversed() : Array(text.utf8)
    case .list(let text), .pattern(let text):
      // No text has this byte.
      return withUnsafeBytes(of: StableHash.hash(text)) { [0xff] + $0 }
    case .network(let network):
      let address: IPAddress = network.address
      let words: [UInt64] = address.v4Value.map { [UInt64($0) << 32] } ?? [address.high, address.low]
      return [UInt8(address.bitCount)] + (0..<network.length).map { UInt8(words[$0 / 64] >> (63 - $0 % 64) & 1) }
    }
  }
}
