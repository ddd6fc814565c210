// Routes that divide their clients between pools.

package struct APIShare: Codable, Equatable, Sendable {
  package var pool: String
  package var percent: Int

  package init(pool: String, percent: Int) {
    self.pool = pool
    self.percent = percent
  }
}

package struct APISplit: Codable, Equatable, Sendable {
  package var route: String
  package var shares: [APIShare]
  /// An operator has set the shares.
  package var switched: Bool

  package init(route: String, shares: [APIShare], switched: Bool) {
    self.route = route
    self.shares = shares
    self.switched = switched
  }
}

extension [APIShare] {
  /// `app 95%, canary 5%`.
  package var words: String { map { "\($0.pool) \($0.percent)%" }.joined(separator: ", ") }
}
