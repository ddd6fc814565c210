// Moments as operators type them: `10m`, `15:20`, `2026-12-18 15:20`. All are UTC, as the events print them.

package import APIModel
internal import Control
internal import Primitives
internal import Settings

package enum SinceOption {
  static let shapes =
    "a duration (10m), a time of day (15:20) or a date with a time (2026-12-18 15:20); times are in UTC"
  private static let day: Int64 = 86_400 * 1_000_000_000

  /// Nil for anything else. A time of day is that of the last 24 hours.
  package static func parse(_ text: String, now: APITime) -> APITime? {
    if let span = Quantities.duration(text) { return APITime(unixNanoseconds: now.unixNanoseconds - span.nanoseconds) }
    let plain = text.hasSuffix("Z") ? String(text.dropLast()) : text
    let parts = plain.split(whereSeparator: { $0 == "T" || $0 == " " }).map(String.init)
    switch parts.count {
    case 1 where parts[0].contains(":"):
      guard let time = moment(now.description.prefix(10) + "", parts[0]) else { return nil }
      return time <= now ? time : APITime(unixNanoseconds: time.unixNanoseconds - day)
    case 1: return moment(parts[0], "00:00")
    case 2: return moment(parts[0], parts[1])
    default: return nil
    }
  }

  /// `2026-12-18` and `15:20`, `9:05`, `15:20:30` or `15:20:30.5`.
  private static func moment(_ date: String, _ time: String) -> APITime? {
    let colons = time.count { $0 == ":" }
    let hour = time.firstIndex(of: ":") == time.index(time.startIndex, offsetBy: 1, limitedBy: time.endIndex) ? "0" : ""
    return APITime("\(date)T\(hour)\(time)\(colons == 1 ? ":00" : "")Z")
  }
}
