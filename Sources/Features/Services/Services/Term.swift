// One attempt to lead a service. Terms order everything that voters keep about it.

package import Primitives

/// Unique in the cluster: a node never uses a counter twice, since it promises the term to itself on disk first.
package struct Term: Hashable, Comparable, Codable, Sendable, CustomStringConvertible {
  package var counter: UInt64
  package var node: NodeName

  package init(counter: UInt64, node: NodeName) {
    self.counter = counter
    self.node = node
  }

  /// `17.n2`, as hooks get it in `AFLOAT_TERM`.
  package init?(_ text: some StringProtocol) {
    guard let dot = text.firstIndex(of: "."), let counter = UInt64(text[..<dot]), "\(counter)" == text[..<dot],
      let node = NodeName(String(text[text.index(after: dot)...]))
    else { return nil }
    self.init(counter: counter, node: node)
  }

  package var description: String { "\(counter).\(node)" }

  package static func < (left: Term, right: Term) -> Bool {
    left.counter == right.counter ? left.node < right.node : left.counter < right.counter
  }
}

/// The order in which records were written. The owner of a term writes step after step, each after the one before was chosen.
package struct Stamp: Hashable, Comparable, Codable, Sendable {
  package var term: Term
  package var step: UInt32

  package init(_ term: Term, step: UInt32 = 0) {
    self.term = term
    self.step = step
  }

  package static func < (left: Stamp, right: Stamp) -> Bool {
    left.term == right.term ? left.step < right.step : left.term < right.term
  }
}
