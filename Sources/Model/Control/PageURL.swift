// An http or https URL, spelled as a browser sends it.

internal import Primitives

package struct PageURL: Codable, Hashable, Sendable, CustomStringConvertible {
  /// A longer URL is refused.
  package static let largestByteCount: Int = 2048

  package let isSecure: Bool
  /// In lower case, and in brackets for IPv6.
  package let host: String
  package let port: UInt16
  /// The path and the query, in visible ASCII.
  package let target: String

  /// Nil unless the text has a scheme and a host in ASCII, and no user.
  package init?(_ text: String) {
    let bytes: [UInt8] = Array(text.utf8)
    let lower: [UInt8] = bytes.map { $0 &- 65 < 26 ? $0 | 0x20 : $0 }
    isSecure = lower.starts(with: "https://".utf8)
    guard isSecure || lower.starts(with: "http://".utf8) else { return nil }
    let authority: ArraySlice<UInt8> = lower.dropFirst(isSecure ? 8 : 7).prefix { !"/?#".utf8.contains($0) }
    var name: ArraySlice<UInt8> = authority
    var number: UInt16? = isSecure ? 443 : 80
    if authority.last != UInt8(ascii: "]"), let colon = authority.lastIndex(of: UInt8(ascii: ":")) {
      (name, number) = (authority[..<colon], UInt16(String(decoding: authority[(colon + 1)...], as: UTF8.self)))
    }
    let isBracketed: Bool = name.first == UInt8(ascii: "[") && name.last == UInt8(ascii: "]")
    let letters: ArraySlice<UInt8> = isBracketed ? name.dropFirst().dropLast() : name
    let marks: String = isBracketed ? ":." : "-._"
    guard let number, number != 0, (1...253).contains(letters.count),
      letters.allSatisfy({ $0 &- 97 < 26 || $0 &- 48 < 10 || marks.utf8.contains($0) })
    else { return nil }
    (host, port) = (String(decoding: name, as: UTF8.self), number)
    target = Self.target(bytes[authority.endIndex...].prefix { $0 != UInt8(ascii: "#") })
    guard description.utf8.count <= Self.largestByteCount else { return nil }
  }

  /// The value of Host.
  package var authority: String { port == (isSecure ? 443 : 80) ? host : "\(host):\(port)" }
  private var scheme: String { isSecure ? "https:" : "http:" }
  package var description: String { "\(scheme)//\(authority)\(target)" }

  /// The target of a link in this page. Nil if it has another origin.
  package func resolve(_ link: String) -> PageURL? {
    let first: Substring.UTF8View = link.utf8.prefix { !"/?#".utf8.contains($0) }
    let path: String = String(target.prefix { $0 != "?" })
    let whole: String
    if first.contains(UInt8(ascii: ":")) {
      whole = link
    } else if link.utf8.starts(with: "//".utf8) {
      whole = scheme + link
    } else {
      let directory: Substring = path.dropLast(path.reversed().prefix { $0 != "/" }.count)
      let base: String = link.utf8.first == UInt8(ascii: "/") ? "" : first.isEmpty ? path : String(directory)
      whole = "\(scheme)//\(authority)\(base)\(link)"
    }
    return PageURL(whole).flatMap { $0.isSecure == isSecure && $0.host == host && $0.port == port ? $0 : nil }
  }

  private static func target(_ written: ArraySlice<UInt8>) -> String {
    let path: ArraySlice<UInt8> = written.prefix { $0 != UInt8(ascii: "?") }
    var segments: [ArraySlice<UInt8>] = []
    var endsInDots: Bool = false
    for segment in path.dropFirst().split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false) {
      endsInDots = segment == [46] || segment == [46, 46]
      if !endsInDots { segments.append(segment) } else if segment.count == 2 { _ = segments.popLast() }
    }
    if endsInDots { segments.append([]) }
    let resolved: [UInt8] = segments.flatMap { [UInt8(ascii: "/")] + $0 }
    return encoded(resolved[...], "\"<>`{}") + encoded(written[path.endIndex...], "\"<>'")
  }

  private static func encoded(_ bytes: ArraySlice<UInt8>, _ marks: String) -> String {
    Hexadecimal.percentEncoded(bytes) { !marks.utf8.contains($0) }
  }
}
