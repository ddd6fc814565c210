// The users of one htpasswd file.

internal import CPasswords
internal import Primitives

package final class PasswordTable: Sendable {
  /// Stays with the file when its content changes.
  let name: UInt64
  let hashes: [[UInt8]: String]
  /// An unknown user is checked against this hash, so the time does not tell which users exist.
  private let decoy: String?

  /// `entries` are lines of `USER:HASH`.
  package init(_ entries: String, path: String) {
    name = StableHash.hash(path)
    let pairs = entries.utf8.split(separator: 10).map { line in
      let user = line.prefix { $0 != UInt8(ascii: ":") }
      return (Array(user), String(decoding: line.dropFirst(user.count + 1), as: UTF8.self))
    }
    hashes = Dictionary(pairs) { first, _ in first }
    decoy = pairs.last?.1
  }

  /// The user whose password is right. `credentials` are `USER:PASSWORD` in Base64. The call may take seconds.
  package func user(of credentials: [UInt8]) -> [UInt8]? {
    let padded = credentials + [UInt8](repeating: UInt8(ascii: "="), count: -credentials.count & 3)
    var text = padded
    let count = Int(afloat_decode_base64(padded, Int32(padded.count), &text))
    guard count > 0, !text[..<count].contains(0), let colon = text[..<count].firstIndex(of: UInt8(ascii: ":")) else {
      return nil
    }
    let (user, password) = (
      Array(text[..<colon]), text[(colon + 1)..<count].map { CChar(truncatingIfNeeded: $0) } + [0]
    )
    guard let hash = hashes[user] ?? decoy else { return nil }
    return afloat_password_matches(password, hash) && hashes[user] != nil ? user : nil
  }
}
