// The retries that one worker may still make in one pool. Every request earns a share of one.

package struct RetryBudget {
  /// Credit is kept in hundredths of a retry.
  private static let price: Int32 = 100
  private static let largestCredit: Int32 = 1_000 * price

  /// With its overdraft, the first client has a hundred retries.
  private var credit: Int32 = 99 * Self.price
  /// One client's bad requests may use up the credit, so every other client may overdraw it once. Clients are the buckets of
  /// `ResponseSample`, and later requests repay the debt.
  private var debtors: UInt64 = 0

  package init() {}

  @inline(__always)  // once per request
  package mutating func earn(percent: Int32) { credit = min(credit &+ percent, Self.largestCredit) }

  package func allows(client: UInt64) -> Bool { credit >= Self.price || debtors & client == 0 }

  package mutating func pay(client: UInt64) {
    debtors = credit >= Self.price ? 0 : debtors | client
    credit -= Self.price
  }
}
