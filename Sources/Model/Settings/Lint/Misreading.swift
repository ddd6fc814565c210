// A setting that Afloat accepts, but reads differently than its author probably meant.

struct Misreading {
  /// The effect on a condition, which decides whether an access rule still holds.
  enum Effect {
    case matchesTooLittle, matchesTooMuch
    /// It misses the requests it was written for, and any client can choose to meet it.
    case matchesOthers
    /// No request is sure to gain access through it.
    case harmless
  }

  var effect: Effect
  /// The value to which the fact refers, unless the fact names it.
  private var value: String?
  private var statement: String
  var remedy: String
  /// For a path: the directory that holds every path which the author can have meant.
  var directory: String?

  init(_ effect: Effect, _ fact: String, _ remedy: String) {
    self.effect = effect
    self.statement = fact
    self.remedy = remedy
  }

  /// A condition on this value that misses the requests it was written for.
  static func missing(_ value: String, _ fact: String, _ remedy: String) -> Self {
    var found = Self(.matchesTooLittle, fact, remedy)
    found.value = value
    return found
  }

  /// Follows the key in a message: `"/a/*" has a literal *, not a wildcard`.
  var fact: String { value.map { "\"\($0.abbreviated)\" \(statement)" } ?? statement }

  func with(_ effect: Effect) -> Self {
    var found = self
    found.effect = effect
    return found
  }

  /// The finding for a credential. It needs another remedy, because most remedies repeat the value.
  func withoutValue(remedy: String) -> Self { Self(effect, statement, remedy) }
}
