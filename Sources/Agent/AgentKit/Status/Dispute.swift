// A VIP that several members hold at once.

package import Primitives

package struct Dispute: Equatable, Sendable {
  package var vip: String
  package var holders: [NodeName]
  package var cause: String

  package init(vip: String, holders: [NodeName], cause: String) {
    self.vip = vip
    self.holders = holders
    self.cause = cause
  }

  package var words: String {
    "\(MemberFault.list(holders)) \(holders.count == 2 ? "both" : "all") hold VIP \(vip): \(cause)"
  }
}
