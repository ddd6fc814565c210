// A site's memory of the place where a name was last active, which outlasts restarts.

package struct Tenure: Codable, Equatable, Sendable {
  /// Counts the changes of the active site, and wraps. Zero: no site has been active yet, or the site's version does not count.
  package private(set) var number: UInt16 = 0
  /// The name was last active at this site.
  package private(set) var isOwn = false
  /// The site of this tenure. Nil if it is unknown.
  package internal(set) var site: SiteID?
  /// Two sites have begun this tenure of a manual name. It is true or nil, as older files lack it.
  package internal(set) var isDisputed: Bool?
  /// The site's record was damaged, so it may have forgotten a newer tenure of its own. True or nil.
  var isLost: Bool?
  /// The sites that were unreachable when an operator began this tenure, and have not reported it since. Stored, but not sent.
  var unaware: [SiteID]?

  package init(number: UInt16 = 0, isOwn: Bool = false) {
    self.number = number
    self.isOwn = isOwn
  }

  package var isBlank: Bool { number == 0 && isLost == nil }

  /// The same site as a first tenure, which overrules no other.
  package var asFirst: Tenure {
    var tenure = self
    tenure.number = min(number, 1)
    return tenure
  }

  func isOlder(than other: Tenure) -> Bool {
    other.number != 0 && (number == 0 || Int16(bitPattern: other.number &- number) > 0)
  }

  /// Another site's higher number ends this site's tenure.
  mutating func learn(of other: Tenure) {
    if isOlder(than: other) { self = Tenure(number: other.number) }
    if number == other.number, site == nil { site = other.site }
  }

  /// For a manual name. Of two sites with one number the preferred one stays, so all sites get the same result in any order.
  mutating func merge(_ other: Tenure, _ name: SiteTerms.Name, own: SiteID) {
    let isOverruled = isOlder(than: other) && unaware?.contains { $0 == other.site } == true
    learn(of: other)
    if isOverruled { isDisputed = true }
    if number == other.number, let known = site, let rival = other.site {
      if known != rival || other.isDisputed == true { isDisputed = true }
      if name.rank(of: rival) < name.rank(of: known) { site = rival }
    }
    if let site { isOwn = site == own }
  }

  mutating func noteKnown(at site: SiteID) {
    unaware?.removeAll { $0 == site }
    if unaware == [] { unaware = nil }
  }

  /// Fills in the site, which older files give only as `isOwn`.
  func told(by teller: SiteID) -> Tenure {
    var tenure = self
    if isOwn, site == nil { tenure.site = teller }
    return tenure
  }

  mutating func begin(at own: SiteID) { self = Tenure(number: max(1, number &+ 1), isOwn: true).told(by: own) }
  mutating func end() { (isOwn, site) = (false, nil) }
}
