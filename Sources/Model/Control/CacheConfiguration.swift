// `cache` of a route, and the limits in `balancer.cache`.

package import Primitives

package struct CacheConfiguration: Codable, Equatable, Sendable {
  /// An older copy is not served.
  package var lastGood: TimeSpan = .seconds(24 * 3600)
  /// Responses that demand revalidation are kept too.
  package var force: Bool = false
  /// In these four lists, an entry that ends in "*" stands for all that begin so.
  package var ignoreCookies: [String] = []
  package var ignoreHeaders: [String] = []
  package var ignoreQuery: [String] = ["utm_*", "fbclid", "gclid"]
  /// Empty: all paths.
  package var only: [String] = []
  package var warm: [PageURL] = []
  package var warmEvery: TimeSpan = .seconds(300)

  package init() {}
}

package struct CacheLimits: Codable, Equatable, Sendable {
  /// `memory` is at least this many times `largest`, so that a large response finds room beside the popular pages.
  package static let leastRatio: Int = 16

  /// In bytes.
  package var memory: Int = 128 << 20
  package var largest: Int = 2 << 20

  package init() {}
}

extension [ListenerConfiguration] {
  package var hasCache: Bool { contains { $0.routes.contains { $0.cache != nil } } }
}
