// A condition between two bounds. Rules that admit use the lower one and rules that refuse the upper one, so a part that
// Afloat cannot test only ever refuses more.

struct Bounds {
  /// These requests fit.
  private(set) var surely: [Match]
  /// No other request fits.
  private(set) var possibly: [Match]
  private var cause: String?

  private static let tooLarge = "a condition with this many alternatives"

  init(_ holds: Bool) {
    surely = holds ? [Match()] : []
    possibly = surely
  }

  init(_ subject: Criterion.Subject, _ values: [Criterion.Value]) {
    surely = values.isEmpty ? [] : [Match(required: [Criterion(subject: subject, values: values.distinct)])]
    possibly = surely
  }

  init(exactly matches: [Match]) { self.init(matches, matches, nil) }

  /// It joins halves, because each `or` goes through all values of both sides.
  init(anyOf parts: ArraySlice<Bounds>) {
    let half: Int = parts.count / 2
    self =
      half == 0
      ? Bounds(false).or(parts.first ?? Bounds(false))
      : Bounds(anyOf: parts.prefix(half)).or(Bounds(anyOf: parts.dropFirst(half)))
  }

  init(unknown cause: String) { self.init(nil, nil, cause) }

  private init(_ surely: [Match]?, _ possibly: [Match]?, _ cause: String?) {
    self.surely = surely ?? []
    self.possibly = possibly ?? [Match()]
    self.cause = cause
  }

  /// The part that Afloat cannot test; nil if the bounds meet.
  var doubt: String? { surely == possibly ? nil : cause ?? Self.tooLarge }

  var negated: Bounds { Bounds(possibly.negated, surely.negated, cause) }
  func and(_ other: Bounds) -> Bounds {
    Bounds(surely.and(other.surely), possibly.and(other.possibly), cause ?? other.cause)
  }
  func or(_ other: Bounds) -> Bounds {
    Bounds(surely.or(other.surely), possibly.or(other.possibly), cause ?? other.cause)
  }
}
