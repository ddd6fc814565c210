// The beginning of a server's response, fit for the status and the events.

package enum Excerpt {
  /// Later bytes are left out.
  package static let largestByteCount: Int = 160
  /// Shorter words are no secrets, and would mask much else.
  private static let shortestSecretByteCount: Int = 4

  /// One line of ASCII. Servers repeat a command that they refuse, so `secrets` are replaced by "***".
  package static func of(_ bytes: ArraySlice<UInt8>, hiding secrets: [ArraySlice<UInt8>] = []) -> String {
    var (rest, shown): (ArraySlice<UInt8>, [UInt8]) = (bytes, [])
    while let byte: UInt8 = rest.first, shown.count < largestByteCount {
      // A server may shorten what it repeats, so the beginning of a secret is hidden too.
      let hidden: Int = secrets.reduce(0) { max($0, zip($1, rest).prefix { $0 == $1 }.count) }
      if hidden >= shortestSecretByteCount {
        shown += "***".utf8
        rest = rest.dropFirst(hidden)
        continue
      }
      rest = rest.dropFirst()
      let isSpace: Bool = [9, 10, 13, 32].contains(byte)
      if isSpace, shown.last ?? 32 == 32 { continue }
      shown.append(isSpace ? 32 : (33...126).contains(byte) ? byte : UInt8(ascii: "?"))
    }
    if shown.last == 32 { shown.removeLast() }
    return String(decoding: shown, as: UTF8.self) + (rest.isEmpty ? "" : " ...")
  }
}
