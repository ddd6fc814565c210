// The key that signs updates, read from the output of `tsig-keygen` or `keymgr -t`, or from one line `ALGORITHM:NAME:SECRET`.
// No fault quotes the file, since a misplaced word may be the secret.

internal import FoundationEssentials
internal import Kernel

package struct TSIGKey: Codable, Equatable, Sendable {
  /// A longer file is refused.
  private static let maximumByteCount = 16 * 1024
  private static let algorithms = ["hmac-sha1", "hmac-sha256", "hmac-sha384", "hmac-sha512"]
  private static let remedy =
    "the file must hold the output of `tsig-keygen` or `keymgr -t`, or one line `hmac-sha256:NAME:SECRET`"

  /// The algorithm and the name are in lower case, without a final dot.
  package let algorithm: String
  package let name: String
  package let secret: String

  package static func read(_ path: String, setting: String = "dns.update.key") throws(DNSFault) -> TSIGKey {
    let file: (bytes: [UInt8], mode: UInt32)
    do { file = try Files.readWithMode(path, limit: maximumByteCount) } catch {
      throw DNSFault("cannot read the TSIG key \(path): \(error.cause) (check the path in \(setting))")
    }
    guard file.mode & 0o004 == 0 else { throw DNSFault("others can read \(path) (run chmod 600 \(path))") }
    guard file.mode & 0o002 == 0 else { throw DNSFault("others can write \(path) (run chmod 600 \(path))") }
    guard file.bytes.count <= maximumByteCount else {
      throw DNSFault("\(path) is longer than \(maximumByteCount) bytes (\(remedy))")
    }
    return try TSIGKey(file.bytes, path: path)
  }

  package init(_ bytes: [UInt8], path: String) throws(DNSFault) {
    let words = Self.words(bytes.dropFirst(bytes.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0))
    let keys = Self.keys(in: words)
    guard keys.count < 2 else { throw DNSFault("\(path) holds \(keys.count) keys (keep only the one for Afloat)") }
    guard let key = keys.first, let algorithm = key["algorithm"], let name = key["id"], let secret = key["secret"]
    else {
      throw DNSFault("\(path) holds no TSIG key with a name, an algorithm and a secret (\(Self.remedy))")
    }
    (self.algorithm, self.name, self.secret) = (DNSName.plain(algorithm), DNSName.plain(name), secret)
    guard Self.algorithms.contains(self.algorithm) else {
      throw DNSFault("the algorithm in \(path) is not supported (make a key with hmac-sha256 or hmac-sha512)")
    }
    guard DNSName.isValid(self.name) else {
      throw DNSFault("the key's name in \(path) is not a domain name (\(Self.remedy))")
    }
    guard Self.isBase64(secret) else { throw DNSFault("the secret in \(path) is not base64 (copy the key again)") }
  }

  /// Each key as Knot's fields `id`, `algorithm` and `secret`.
  private static func keys(in words: [String]) -> [[String: String]] {
    var keys: [[String: String]] = []
    var rest = words[...]
    while let word = rest.popFirst() {
      let parts = word.split(separator: ":").map(String.init)
      if parts.count == 3 {
        keys.append(["algorithm": parts[0], "id": parts[1], "secret": parts[2]])
        continue
      }
      guard ["key", "id:", "algorithm", "algorithm:", "secret", "secret:"].contains(word) else { continue }
      let field = word == "key" ? "id" : parts[0]
      if keys.isEmpty || keys[keys.count - 1][field] != nil { keys.append([:]) }
      keys[keys.count - 1][field] = rest.popFirst()
    }
    return keys
  }

  /// The words of the file, without quotes, punctuation and comments.
  private static func words(_ bytes: ArraySlice<UInt8>) -> [String] {
    func separates(_ byte: UInt8) -> Bool { byte <= 32 || "{};\"'".utf8.contains(byte) }
    var words: [String] = []
    var rest = bytes
    while let first = rest.first {
      // Base64 may begin with two slashes.
      let isSecret = words.last == "secret" || words.last == "secret:"
      if separates(first) {
        rest.removeFirst()
      } else if first == UInt8(ascii: "#") || (rest.starts(with: "//".utf8) && !isSecret) {
        rest = rest.drop { $0 != 10 && $0 != 13 }
      } else if rest.starts(with: "/*".utf8) {
        rest = rest.dropFirst(2)
        while !rest.isEmpty, !rest.starts(with: "*/".utf8) { rest.removeFirst() }
        rest = rest.dropFirst(2)
      } else {
        let word = rest.prefix { !separates($0) }
        words.append(String(decoding: word, as: UTF8.self))
        rest = rest.dropFirst(word.count)
      }
    }
    return words
  }

  /// Foundation also decodes text with misplaced padding, so the bytes must give the same text again.
  private static func isBase64(_ text: String) -> Bool { Data(base64Encoded: text)?.base64EncodedString() == text }
}
