// Notices a certificate that was replaced by one that lacks some of its names. That is usually a mistake.

internal import APIModel
package import Primitives

package struct LostNames: Sendable {
  /// The change may be intended, so the warning ends by itself.
  private static let lifetime: TimeSpan = .seconds(3_600)

  /// By file.
  private var names: [String: [String]] = [:]
  private var lost: [String: (names: [String], at: Instant)] = [:]

  package init() {}

  /// `served` has the names of each certificate file.
  package mutating func note(_ served: [String: [String]], now: Instant) {
    let all = Set(served.values.joined())
    func uncovered(_ names: [String]) -> [String] {
      names.filter { !APICertificate.names(covering: $0).contains(where: all.contains) }
    }
    lost = lost.filter { now - $0.value.at < Self.lifetime }
    for (file, before) in names where served[file] != before {
      // The return of the right file also takes the wrong one's names away.
      if let earlier = lost[file]?.names, uncovered(earlier).isEmpty { continue }
      if !uncovered(before).isEmpty { lost[file] = ((lost[file]?.names ?? []) + before, now) }
    }
    lost = lost.mapValues { (uncovered($0.names), $0.at) }
    lost = lost.filter { served[$0.key]?.isEmpty == false && !$0.value.names.isEmpty }
    names = served
  }

  /// By file.
  package func messages(now: Instant) -> [String: String] {
    lost.filter { now - $0.value.at < Self.lifetime }.reduce(into: [:]) { all, entry in
      let (file, before) = entry
      all[file] =
        "\(file) is now for \((names[file] ?? []).shortList), so no certificate covers \(before.names.shortList) any more"
    }
  }
}
