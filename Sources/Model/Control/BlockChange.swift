// A change of the networks whose clients the balancer refuses. A new balancer gets all of them as one change.

package import Primitives

package struct BlockChange: Codable, Equatable, Sendable {
  package let added: AddressList
  package let removed: AddressList
  /// No block holds for these addresses. Nil keeps the former list.
  package let exempt: AddressList?

  package init(added: [AddressPrefix], removed: [AddressPrefix] = [], exempt: [AddressPrefix]? = nil) {
    self.added = AddressList(path: "", added)
    self.removed = AddressList(path: "", removed)
    self.exempt = exempt.map { AddressList(path: "", $0) }
  }
}
