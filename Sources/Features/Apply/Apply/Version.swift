// The signed header of one cluster-wide configuration. Members agree on headers, and fetch the files separately.

package import Primitives

package struct Version: Codable, Equatable, Sendable {
  /// Older ancestors are dropped. A member that is further behind accepts the newer version without a proof of descent.
  package static let maximumAncestorCount = 32

  package let serial: Int
  /// The ids of the versions that this one replaces, newest first.
  package let ancestors: [String]
  /// The digest of the bundle.
  package var content = ""
  package var members: [NodeName] = []
  package var voters: [NodeName] = []
  /// The length of the trial. Zero: the version is committed without one, and is never undone.
  package var watch = TimeSpan.zero
  package var author = ""
  /// Seconds since 1970.
  package var time: Int64 = 0
  /// Of `signedText`, in hexadecimal.
  package var signature = ""

  /// A version that replaces all of `heads`. There are several only after a conflict.
  package init(after heads: [Version]) {
    let heads = heads.sorted { ($1.serial, $0.id) < ($0.serial, $1.id) }
    var seen: Set<String> = []
    var ids = heads.map(\.id)
    for depth in 0..<Self.maximumAncestorCount {
      ids += heads.compactMap { $0.ancestors.dropFirst(depth).first }
    }
    serial = (heads.first?.serial ?? 0) + 1
    ancestors = Array(ids.filter { seen.insert($0).inserted }.prefix(Self.maximumAncestorCount))
  }

  package var id: String { String(signature.prefix(16)) }

  /// The form is fixed, so that every release verifies every other's signatures. The author is free text, and comes last.
  package var signedText: String {
    let lists = [ancestors, members.map(\.text), voters.map(\.text)].map { $0.joined(separator: ",") }
    return
      "afloat-version-1 \(serial) \(content) \(lists.joined(separator: " ")) \(watch.nanoseconds) \(time) \(author)"
  }

  package func follows(_ other: Version?) -> Bool {
    guard let other else { return true }
    let isFarAhead = ancestors.count == Self.maximumAncestorCount && serial - other.serial > ancestors.count / 2
    return serial > other.serial && (isFarAhead || ancestors.contains(other.id))
  }

  package func conflicts(with other: Version?) -> Bool {
    guard let other else { return false }
    return id != other.id && !follows(other) && !other.follows(self)
  }
}
