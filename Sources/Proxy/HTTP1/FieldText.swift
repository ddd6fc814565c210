// Comparing and splitting the texts of fields, without allocating.

extension UnsafeBufferPointer<UInt8> {
  @inlinable package init(_ text: StaticString) { self.init(start: text.utf8Start, count: text.utf8CodeUnitCount) }

  /// Ignores the case of this text; `word` is in lower case.
  package func spells(_ word: Self) -> Bool { count == word.count && elementsEqual(word) { lowercased($0) == $1 } }
  package func spells(_ word: StaticString) -> Bool { count == word.utf8CodeUnitCount && spells(Self(word)) }

  package var trimmed: Self {
    var rest = drop(while: isBlank)
    while let last = rest.last, isBlank(last) { rest = rest.dropLast() }
    return Self(rebasing: rest)
  }

  /// Removes the text up to the first `separator` and that separator, and returns the text without blanks around it.
  package mutating func take(upTo separator: Unicode.Scalar) -> Self {
    let first = prefix { $0 != UInt8(ascii: separator) }
    self = Self(rebasing: dropFirst(first.count + 1))
    return Self(rebasing: first).trimmed
  }

  /// Whether this list, with commas between its elements, has the word.
  package func lists(_ word: StaticString) -> Bool {
    var rest = self
    while !rest.isEmpty { if rest.take(upTo: ",").spells(word) { return true } }
    return false
  }
}
