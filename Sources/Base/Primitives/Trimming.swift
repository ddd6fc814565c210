// Removes blanks or other elements from the ends of a text or of bytes, without Foundation.

extension BidirectionalCollection {
  package func trimmingEnd(while isDropped: (Element) -> Bool) -> SubSequence {
    self[..<(lastIndex { !isDropped($0) }.map { index(after: $0) } ?? startIndex)]
  }

  package func trimmingEnds(while isDropped: (Element) -> Bool) -> SubSequence {
    trimmingEnd(while: isDropped).drop(while: isDropped)
  }
}
