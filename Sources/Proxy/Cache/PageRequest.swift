// A request for a page, as the store sees it.

package import Primitives

package struct PageRequest {
  /// The `client` of the balancer's own requests, which make no page popular.
  package static let noClient: UInt64 = 0

  package let key: CacheKey
  /// The lines of `CacheRule.read`.
  package let lines: Text
  /// A hash of the name of the pool that the route has chosen.
  package let pool: UInt64
  /// Tells clients apart. Several may share a value.
  package let client: UInt64
  package let began: Instant
  /// An operator has named the page, so it is captured in any case, and visitors cannot evict it.
  package let isWarming: Bool
  /// The page is one of `cache.warm`, or an asset of one, which calls it public. A question by `afloat cache` does not.
  package var isListed: Bool = false

  package init(key: CacheKey, lines: Text, pool: UInt64, client: UInt64, began: Instant, isWarming: Bool = false) {
    (self.key, self.lines, self.pool) = (key, lines, pool)
    (self.client, self.began, self.isWarming) = (client, began, isWarming)
  }
}
