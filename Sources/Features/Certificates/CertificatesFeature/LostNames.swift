// Notices a certificate that was replaced by one for entirely different names. That is usually the wrong file.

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
    func isAnyCovered(_ names: [String]) -> Bool {
      names.flatMap(APICertificate.names(covering:)).contains(where: all.contains)
    }
    lost = lost.filter { now - $0.value.at < Self.lifetime }
    for (file, before) in names where lost[file] == nil && served[file] != before && !before.isEmpty {
      lost[file] = (before, now)
    }
    lost = lost.filter { served[$0.key]?.isEmpty == false && !isAnyCovered($0.value.names) }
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
