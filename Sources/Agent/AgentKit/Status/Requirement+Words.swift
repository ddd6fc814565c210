// A requirement of a VIP or of a name, as messages call it.

package import Control

extension Requirement {
  /// `pool app (at least 2)`.
  package var words: String {
    if case .pool(_, let atLeast) = kind, atLeast > 1 { return "\(kind.words) (at least \(atLeast))" }
    return kind.words
  }
}
