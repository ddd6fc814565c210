// A setting that Afloat accepts, but reads differently than its author probably meant.

struct Misreading {
  /// The effect on a condition, which decides whether an access rule still holds.
  enum Effect {
    case matchesTooLittle, matchesTooMuch
    /// No request gains access through it.
    case harmless
  }

  var effect: Effect
  /// Follows the key in a message: `"/a/*" has a literal *, not a wildcard`.
  var fact: String
  var remedy: String

  init(_ effect: Effect, _ fact: String, _ remedy: String) {
    self.effect = effect
    self.fact = fact
    self.remedy = remedy
  }

  /// A condition on this value that misses the requests it was written for.
  static func missing(_ value: String, _ fact: String, _ remedy: String) -> Self {
    Self(.matchesTooLittle, "\"\(value.abbreviated)\" \(fact)", remedy)
  }
}
