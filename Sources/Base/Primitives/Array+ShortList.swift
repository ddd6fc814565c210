// Lists of names within a sentence.

extension [String] {
  /// `a, b, c, d and 3 more`.
  package var shortList: String {
    let shown = prefix(4).joined(separator: ", ")
    return count > 4 ? "\(shown) and \(count - 4) more" : shown
  }
}
