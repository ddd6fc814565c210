// The vote of one site, or of the witness. A promise binds it to a site, not to a node, so a VIP can move under a lease.

internal import Primitives
internal import Quorum

struct SiteVoter: Sendable {
  private struct Promise {
    var site: SiteID
    var renewed: Instant
    var until: Instant
  }

  private var promises: [NameID: Promise] = [:]
  /// No new promise is made before, since an earlier life or an earlier speaker may have made others.
  private(set) var quietUntil: Instant

  init(now: Instant) { quietUntil = now + LeaseLimits.promise(for: SiteTerms.longestLease) }

  mutating func grant(_ name: NameID, to site: SiteID, lease: TimeSpan, now: Instant) -> Bool {
    guard lease > .zero, lease <= SiteTerms.longestLease else { return false }
    promises = promises.filter { now < $1.until }
    if let promise = promises[name] {
      guard promise.site == site else { return false }
    } else {
      guard now >= quietUntil, promises.count < SiteTerms.maximumNameCount else { return false }
    }
    let until = max(promises[name]?.until ?? now, now + LeaseLimits.promise(for: lease))
    promises[name] = Promise(site: site, renewed: now, until: until)
    return true
  }

  /// This node becomes the speaker. `votes` are its predecessor's, as they stood at `asked` or later.
  /// A promise that still binds the predecessor proves that it has promised that name to no other site.
  mutating func succeed(_ votes: [NameID: Vote], asked: Instant, lease: TimeSpan, now: Instant) {
    let end = now + LeaseLimits.promise(for: lease)
    quietUntil = max(quietUntil, end)
    promises = votes.filter { now < asked + $1.left * 4 / 5 }.mapValues {
      Promise(site: $0.site, renewed: asked - $0.age, until: end)
    }
  }

  func votes(now: Instant) -> [NameID: Vote] {
    promises.filter { now < $1.until }.mapValues { Vote(site: $0.site, age: now - $0.renewed, left: $0.until - now) }
  }
}
