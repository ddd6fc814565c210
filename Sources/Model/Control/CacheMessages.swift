// The agent's questions about the last good copies, and the balancer's responses.

package import Primitives

/// A response on some member has deleted or outdated the copies of a page.
package struct PageDeletion: Codable, Equatable, Sendable {
  /// A hash of the page's URL or key.
  package var id: UInt64
  /// Later copies stay usable.
  package var age: TimeSpan

  package init(id: UInt64, age: TimeSpan) { (self.id, self.age) = (id, age) }
}

package enum CacheRequest: Codable, Sendable {
  /// Fetches the page as an anonymous visitor would.
  case fetch(PageURL)
  /// Nil: all copies.
  case purge(PageURL?)
  /// It has no result.
  case outdate([PageDeletion])
}

package enum CacheResult: Codable, Sendable {
  case fetched([PageVisit])
  case purged
  case refused(String)
}

/// The outcome of one request that the balancer has sent to its own listener.
package struct PageVisit: Codable, Equatable, Sendable {
  package var listener: String
  /// This response has become a copy.
  package var kept: Bool
  /// The outcome, with its cause.
  package var message: String

  package init(listener: String, kept: Bool, message: String) {
    (self.listener, self.kept, self.message) = (listener, kept, message)
  }
}

package struct CacheStatus: Codable, Equatable, Sendable {
  package struct Skipped: Codable, Equatable, Sendable {
    package var route: String
    package var reason: String
    /// The balancer takes at most ten samples a second.
    package var samples: Int

    package init(route: String, reason: String, samples: Int) {
      (self.route, self.reason, self.samples) = (route, reason, samples)
    }
  }

  package var copies: Int = 0
  package var bytes: Int = 0
  package var limit: Int = 0
  /// The pools whose failures were answered with copies in the last seconds.
  package var pools: [String] = []
  /// By URL: the reason why a warm page has no copy.
  package var cold: [String: String] = [:]
  /// The recent reasons why responses were not kept. The commonest comes first.
  package var skipped: [Skipped] = []

  package init() {}
}
