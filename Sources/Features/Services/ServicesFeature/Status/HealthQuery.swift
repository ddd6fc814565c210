// The target of a request to `health_port`, read as Patroni reads it, so that a balancer's checks need no change.

struct HealthQuery {
  enum Check {
    case leader, standbyLeader, replica, readOnly, synchronous, readOnlySynchronous, asynchronous
    case health, liveness, readiness
  }

  /// Patroni's units and those of `max_lag`, in lower case.
  private static let lagUnits: [(name: String, bytes: Double)] = [
    ("", 1), ("b", 1), ("kb", 0x1p10), ("mb", 0x1p20), ("gb", 0x1p30), ("tb", 0x1p40),
    ("kib", 0x1p10), ("mib", 0x1p20), ("gib", 0x1p30), ("tib", 0x1p40),
  ]

  let check: Check
  private let parameters: [String: String]

  /// Nil for an unknown path. Of a repeated parameter the first value counts, and an empty value counts as absent.
  init?(_ target: String) {
    let path: Substring = target.prefix { $0 != "?" }
    guard let check: Check = Self.check(at: path) else { return nil }
    let pairs: [(String, String)] = target.dropFirst(path.count + 1).split(separator: "&").compactMap { field in
      let parts: [Substring] = field.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      return parts.count == 2 && !parts[1].isEmpty ? (Self.decoded(parts[0]), Self.decoded(parts[1])) : nil
    }
    self.check = check
    parameters = Dictionary(pairs) { first, _ in first }
  }

  var replicationState: String? { parameters["replication_state"] }
  /// `/readiness?mode=write` counts only the lag of receiving.
  var ignoresReplay: Bool { parameters["mode"] == "write" }

  /// No replica passes then. Patroni would set no limit, and so pass a stale one.
  var hasUnreadableLag: Bool { parameters["lag"] != nil && maxLag == nil }

  /// In bytes.
  var maxLag: UInt64? {
    guard let text: String = parameters["lag"]?.lowercased().filter({ $0 != " " }) else { return nil }
    for unit in Self.lagUnits where text.hasSuffix(unit.name) {
      guard let count: Double = Double(text.dropLast(unit.name.count)), count.isFinite else { continue }
      return UInt64(exactly: max(count * unit.bytes, 0).rounded()) ?? .max
    }
    return nil
  }

  func matches(tags: [String: String]) -> Bool {
    parameters.allSatisfy { name, value in !name.hasPrefix("tag_") || tags[String(name.dropFirst(4))] == value }
  }

  private static func check(at path: Substring) -> Check? {
    switch path {
    case "/": return .leader
    case "/sync", "/synchronous", "/quorum": return .synchronous
    case "/read-only-sync", "/read-only-synchronous", "/read-only-quorum": return .readOnlySynchronous
    case "/async", "/asynchronous": return .asynchronous
    default: break
    }
    // Patroni looks for these words anywhere in the path, in this order, so checks of /master/ and /healthz exist.
    let words: [(word: String, check: Check)] = [
      ("/liveness", .liveness), ("/readiness", .readiness), ("standby-leader", .standbyLeader),
      ("standby_leader", .standbyLeader), ("leader", .leader), ("master", .leader), ("primary", .leader),
      ("read-write", .leader), ("replica", .replica), ("read-only", .readOnly), ("health", .health),
    ]
    let check: Check? = words.first { path.contains($0.word) }?.check
    return check == .readOnly && (path.contains("sync") || path.contains("quorum")) ? nil : check
  }

  /// A "%" without two hexadecimal digits stands for itself.
  private static func decoded(_ text: Substring) -> String {
    var (rest, bytes): (Substring.UTF8View, [UInt8]) = (text.utf8, [])
    while let byte: UInt8 = rest.popFirst() {
      let digits: [Int] = rest.prefix(2).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
      if byte == UInt8(ascii: "%"), digits.count == 2 {
        bytes.append(UInt8(digits[0] * 16 + digits[1]))
        rest = rest.dropFirst(2)
      } else {
        bytes.append(byte == UInt8(ascii: "+") ? UInt8(ascii: " ") : byte)
      }
    }
    return String(decoding: bytes, as: UTF8.self)
  }
}
