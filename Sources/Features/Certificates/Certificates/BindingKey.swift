// The HMAC key of an ACME external account binding, as authorities print it. No error quotes the file.

internal import COpenSSL
internal import Kernel

package enum BindingKey {
  /// A longer file is refused.
  private static let maximumByteCount = 4096

  package static func read(_ path: String) throws(CertificateFault) -> [UInt8] {
    let file: (bytes: [UInt8], mode: UInt32)
    do { file = try Files.readWithMode(path, limit: maximumByteCount) } catch {
      throw CertificateFault("acme.eab: cannot read \(path): \(error.cause)", "check the path in acme.eab.key")
    }
    guard file.mode & 0o006 == 0 else {
      throw CertificateFault("acme.eab: others can read or write \(path)", "run chmod 600 \(path)")
    }
    guard let key = parse(file.bytes) else {
      throw CertificateFault(
        "acme.eab: \(path) does not hold a key", "it must hold only the CA's HMAC key, in base64url")
    }
    return key
  }

  /// Takes one word of base64url or base64, with or without padding.
  package static func parse(_ bytes: [UInt8]) -> [UInt8]? {
    let words = bytes.split { $0 <= 32 }
    guard words.count == 1, bytes.count <= maximumByteCount else { return nil }
    let padding = UInt8(ascii: "=")
    var digits: [UInt8] = words[0].map {
      $0 == UInt8(ascii: "-") ? UInt8(ascii: "+") : $0 == UInt8(ascii: "_") ? UInt8(ascii: "/") : $0
    }
    while digits.last == padding { digits.removeLast() }
    let count = digits.count * 3 / 4
    guard count > 0, digits.count % 4 != 1, !digits.contains(padding) else { return nil }
    while digits.count % 4 != 0 { digits.append(padding) }
    var key = [UInt8](repeating: 0, count: digits.count)
    return EVP_DecodeBlock(&key, digits, Int32(digits.count)) >= count ? Array(key.prefix(count)) : nil
  }
}
