// A harm that a planned change may do. Parts find risks, and leave the verdict to `RiskJudge`.

package import APIModel

package struct Risk: Equatable, Sendable {
  package var kind: RiskKind
  package var cause: String
  package var remedy: String
  /// The effect of an override, if the cause does not name it.
  package var price: String?

  package init(_ kind: RiskKind, _ cause: String, remedy: String = "fix that first", price: String? = nil) {
    (self.kind, self.cause, self.remedy, self.price) = (kind, cause, remedy, price)
  }
}
