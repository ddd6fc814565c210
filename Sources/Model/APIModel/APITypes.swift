// Building blocks of the JSON that the local API speaks (GET and POST under /v1/) and that `--json` prints: moments as
// RFC 3339 text, and optional fields that are written as `null` instead of being left out, so that a script can rely on
// the key.

internal import FoundationEssentials

/// An optional field that is written as `null` when it has no value; absent or null when read is no value.
@propertyWrapper
package struct OrNull<Value: Codable & Equatable & Sendable>: Codable, Equatable, Sendable {
  package var wrappedValue: Value?

  package init(wrappedValue: Value?) { self.wrappedValue = wrappedValue }

  package init(from decoder: any Decoder) throws {
    let container = try decoder.singleValueContainer()
    wrappedValue = container.decodeNil() ? nil : try container.decode(Value.self)
  }

  package func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    if let wrappedValue { try container.encode(wrappedValue) } else { try container.encodeNil() }
  }
}

extension KeyedDecodingContainer {
  /// Found by the compiler's own `init(from:)`: an absent key is no value.
  package func decode<Value>(_ type: OrNull<Value>.Type, forKey key: Key) throws -> OrNull<Value> {
    OrNull(wrappedValue: try decodeIfPresent(Value.self, forKey: key))
  }
}

/// A list that a request may leave out.
@propertyWrapper
package struct OrEmpty<Element: Codable & Equatable & Sendable>: Codable, Equatable, Sendable {
  package var wrappedValue: [Element]

  package init(wrappedValue: [Element]) { self.wrappedValue = wrappedValue }
  package init(from decoder: any Decoder) throws { wrappedValue = try [Element](from: decoder) }
  package func encode(to encoder: any Encoder) throws { try wrappedValue.encode(to: encoder) }
}

extension KeyedDecodingContainer {
  /// Found by the compiler's own `init(from:)`, as for `OrNull`.
  package func decode<Element>(_ type: OrEmpty<Element>.Type, forKey key: Key) throws -> OrEmpty<Element> {
    OrEmpty(wrappedValue: try decodeIfPresent([Element].self, forKey: key) ?? [])
  }
}

/// A moment on the wall clock: `2026-11-21T01:02:03.456Z` in JSON, always UTC with milliseconds.
package struct APITime: Codable, Hashable, Comparable, Sendable, CustomStringConvertible {
  /// Since 1970-01-01T00:00:00Z, without leap seconds.
  package var unixNanoseconds: Int64

  /// For whole seconds only. A `Date` is a floating-point number, and would print every second millisecond one too low.
  private static let style: Date.ISO8601FormatStyle = Date.ISO8601FormatStyle()
  /// The start of the year 2262, in which the nanoseconds outgrow Int64.
  private static let endSeconds: Double = 9_214_646_400

  package init(unixNanoseconds: Int64) { self.unixNanoseconds = unixNanoseconds }

  /// Parses `YYYY-MM-DDTHH:MM:SS[.fraction]Z`. Nil for anything else, and for a day that the calendar lacks.
  package init?(_ text: String) {
    let parts = text.dropLast().split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
    let (whole, fraction) = (parts[0] + "Z", parts.count == 2 ? parts[1] : "0")
    // Foundation reads 31 February as 3 March, so the date must give the same text again.
    guard text.last == "Z", let date = try? Self.style.parse(String(whole)), Self.style.format(date) == whole,
      (0..<Self.endSeconds).contains(date.timeIntervalSince1970),
      (1...9).contains(fraction.utf8.count), fraction.utf8.allSatisfy({ (48...57).contains($0) }),
      let nanoseconds = Int64((fraction + "00000000").prefix(9))
    else { return nil }
    unixNanoseconds = Int64(date.timeIntervalSince1970) * 1_000_000_000 + nanoseconds
  }

  package var description: String {
    var (seconds, nanoseconds) = unixNanoseconds.quotientAndRemainder(dividingBy: 1_000_000_000)
    if nanoseconds < 0 { (seconds, nanoseconds) = (seconds - 1, nanoseconds + 1_000_000_000) }
    let whole = Self.style.format(Date(timeIntervalSince1970: Double(seconds)))
    return "\(whole.dropLast()).\(String(1_000 + nanoseconds / 1_000_000).dropFirst())Z"
  }

  package init(from decoder: any Decoder) throws {
    let text = try decoder.singleValueContainer().decode(String.self)
    guard let time = APITime(text) else {
      throw DecodingError.dataCorrupted(.init(codingPath: decoder.codingPath, debugDescription: "not a time: \(text)"))
    }
    self = time
  }

  package func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(description)
  }

  package static func < (left: APITime, right: APITime) -> Bool { left.unixNanoseconds < right.unixNanoseconds }
}

/// What an operator needs to know first.
package enum APIVerdict: String, Codable, Sendable {
  case ok = "OK"
  case degraded = "DEGRADED"
  case noQuorum = "NO QUORUM"
  case critical = "CRITICAL"

  /// Exit status of `afloat status`.
  package var exitStatus: Int32 {
    switch self {
    case .ok: 0
    case .degraded: 1
    case .noQuorum, .critical: 2
    }
  }
}

/// Body of every answer that is not 2xx.
package struct APIError: Error, Codable, Equatable, Sendable {
  /// Operation, subject, cause and remedy in one sentence.
  package var error: String
  /// For a refusal that can be overridden: the options that do it, for instance `--force --yes`.
  package var override: String?
  /// Every error of a configuration, with its place.
  package var lines: [String]?

  package init(error: String, override: String? = nil, lines: [String]? = nil) {
    self.error = error
    self.override = override
    self.lines = lines
  }
}
