// Refusals of paths with "..", "./" or "//". Normalising removes these, so the only safe upper bound would be the whole site.
// The balancer also tests a refusing route with ".." left in place, which keeps the usual rule against traversal.

struct RefusedPaths {
  private static let traversals = ["..", "../", "/..", "/../"].map(\.escapedForPattern)

  private(set) var patterns: [Criterion.Value] = []

  /// Takes such values out of the comparison, and notes the result at the rule's `line`.
  init(taking comparison: inout Comparison, for line: Directive) {
    var single = comparison
    comparison.values.removeAll { value in
      single.values = [value]
      guard let sent = single.patterns()?.first.map({ PathPattern($0.text).text }) else { return false }
      let bare = (sent.after("(?i)") ?? sent).replacing(#"\/"#, with: "/")
      let decoded = bare.lowercased().replacing("%2e", with: #"\."#).replacing("%2f", with: "/")
      if Self.traversals.contains(decoded) {
        line.note(
          .changed, "A path with a .. segment now gets 400. The rule refuses both plain and percent-encoded dots.")
        patterns.append(.pattern(decoded))
        return true
      }
      guard [#"\.\."#, #"\./"#, "//", "/{2"].contains(where: { bare.contains($0) }), !bare.contains("%") else {
        return false
      }
      line.note(
        .open,
        "Afloat removes empty and dot segments before it matches, so paths with \(value) may now reach the servers. "
          + "They cannot bypass other path rules. If the servers mishandle such paths, refuse them there.")
      patterns.append(.pattern(sent))
      return true
    }
  }

  static func isTraversal(_ value: Criterion.Value) -> Bool { traversals.contains(value.text) }
}
