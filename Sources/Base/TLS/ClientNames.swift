// `tls.client_names`: the hosts of a listener that ask for a client certificate. Matching allocates nothing.

package struct ClientNames: Hashable, Sendable {
  private static let dot = UInt8(ascii: ".")

  /// A wildcard begins with its dot.
  private let patterns: [[UInt8]]

  /// The names are in lower case.
  package init(_ names: [String]) { patterns = names.sorted().map { Array($0.drop { $0 == "*" }.utf8) } }

  /// `host` is in any case, and has neither a port nor a final dot.
  package func contains(_ host: UnsafeBufferPointer<UInt8>) -> Bool {
    patterns.contains { pattern in
      (pattern.first == Self.dot ? host.count >= pattern.count : host.count == pattern.count)
        && pattern.elementsEqual(host.suffix(pattern.count)) { $0 == ($1 &- 65 < 26 ? $1 | 0x20 : $1) }
    }
  }

  package func contains(_ name: String) -> Bool {
    var name = name
    return name.withUTF8 { contains($0) }
  }

  /// A server might read such a host as one of the names: it has escapes, separators, or a further dot at an end.
  package static func isAmbiguous(_ host: UnsafeBufferPointer<UInt8>) -> Bool {
    if host.first == UInt8(ascii: "[") { return false }
    func isPlain(_ byte: UInt8) -> Bool { (byte | 0x20) &- 97 < 26 || byte &- 48 < 10 || byte == 45 || byte == 95 }
    return host.first == dot || host.last == dot || !host.allSatisfy { isPlain($0) || $0 == dot }
  }
}
