// The facts of a certificate that the schedule needs: which of two is kept, and when one is renewed.

internal import Primitives

/// Unix time in seconds, or a span of it. Certificates and waits outlive a boot, so the schedule goes by the time of day.
package typealias Seconds = Int64

extension Seconds {
  static let minute: Seconds = 60
  static let hour: Seconds = 3_600
  static let day: Seconds = 86_400

  /// The time lies before the year 2250, so sums of such times cannot overflow.
  package var isPlausibleTime: Bool { (0..<8_800_000_000).contains(self) }
}

package struct IssuedCertificate: Codable, Equatable, Sendable {
  package var notBefore: Seconds
  package var notAfter: Seconds
  /// A hash of the certificate.
  package var fingerprint: UInt64
  /// A hash of the URL of the directory that issued it.
  package var directory: UInt64

  package init(notBefore: Seconds, notAfter: Seconds, fingerprint: UInt64, directory: UInt64) {
    self.notBefore = notBefore
    self.notAfter = notAfter
    self.fingerprint = fingerprint
    self.directory = directory
  }

  var lifetime: Seconds { max(1, notAfter - notBefore) }

  /// A short-lived certificate gets a dozen orders in its last third. Let's Encrypt allows five failures in an hour.
  var longestRetryDelay: Seconds { max(15 * .minute, min(.day, lifetime / 40)) }

  package func isNearExpiry(now: Seconds) -> Bool { now >= notAfter - lifetime / 10 }

  /// The start may lie a day ahead, which allows for a clock that is set to the wrong time zone.
  /// Some member's clock is ahead by `lead`. An authority's date speaks for that clock, even against a majority.
  func isCurrent(now: Seconds, lead: Seconds) -> Bool { notBefore <= now + lead + .day && now < notAfter }

  /// With equal lifetimes the later end wins. The start is compared first, because an authority may replace a certificate by a
  /// shorter one. A certificate of a staging directory never displaces a valid one of the configured `directory`.
  /// Some authorities round the start, so the fingerprint `unwanted` loses among equal starts.
  package func isBetter(
    than other: IssuedCertificate?, directory: UInt64, unwanted: UInt64?, now: Seconds, lead: Seconds = 0
  ) -> Bool {
    func rank(_ one: IssuedCertificate) -> (Int, Int, Seconds, Int, Seconds, UInt64) {
      let standing = one.isCurrent(now: now, lead: lead) ? 2 : one.notAfter > now ? 1 : 0
      let wanted = one.fingerprint == unwanted ? 0 : 1
      return (standing, one.directory == directory ? 1 : 0, one.notBefore, wanted, one.notAfter, one.fingerprint)
    }
    return other.map { rank(self) > rank($0) } ?? true
  }

  /// A moment in the authority's window, or else between 60 % and two thirds of the lifetime. The fingerprint picks it, so
  /// every node and every restart arrive at the same one. The last tenth of the lifetime is always left for retries.
  package func renewal(in window: ClosedRange<Seconds>?) -> Seconds {
    let window = window ?? (notBefore + lifetime * 3 / 5)...(notBefore + lifetime * 2 / 3)
    let offset = StableHash.mix(fingerprint) % UInt64(window.upperBound - window.lowerBound + 1)
    return min(window.lowerBound + Seconds(offset), notAfter - lifetime / 10)
  }
}
