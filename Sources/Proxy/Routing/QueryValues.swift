// The values of one parameter in a query, as they were sent.

internal import HTTP1

struct QueryValues: Sequence, IteratorProtocol {
  private let name: Text
  private var rest: Text

  init(named name: Text, in query: Text) { (self.name, rest) = (name, query) }

  mutating func next() -> Text? {
    while !rest.isEmpty {
      var pair = rest.take(upTo: "&")
      if PercentDecoded(pair.take(upTo: "="), isForm: true).elementsEqual(name) { return pair }
    }
    return nil
  }
}

/// A "%" without two hexadecimal digits stands for itself.
struct PercentDecoded: Sequence, IteratorProtocol {
  private var rest: Text.SubSequence
  /// "+" is a space.
  private let isForm: Bool
  /// "%2F" stays as it is.
  private let keepsSlashes: Bool

  init(_ text: Text, isForm: Bool = false, keepsSlashes: Bool = false) {
    (rest, self.isForm, self.keepsSlashes) = (text[...], isForm, keepsSlashes)
  }

  mutating func next() -> UInt8? {
    guard let byte = rest.popFirst() else { return nil }
    guard byte == UInt8(ascii: "%"), let high = rest.first.flatMap(TargetPath.digit),
      let low = rest.dropFirst().first.flatMap(TargetPath.digit), !(keepsSlashes && high << 4 | low == 47)
    else { return isForm && byte == UInt8(ascii: "+") ? 32 : byte }
    rest = rest.dropFirst(2)
    return high << 4 | low
  }
}
