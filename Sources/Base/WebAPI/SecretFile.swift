// Files with tokens or keys. The agent reads them for its children. No error quotes their content.

internal import Kernel
internal import Primitives

package enum SecretFile {
  /// A longer file is refused.
  private static let maximumByteCount = 64 * 1024

  /// `setting` is the key that names the file, such as `cloud.token`.
  package static func token(at path: String, setting: String) throws(WebError) -> String {
    try token(in: try read(path, setting: setting), path: path)
  }

  package static func token(in bytes: [UInt8], path: String) throws(WebError) -> String {
    let lines = lines(bytes)
    guard lines.count == 1, isWord(lines[0]) else {
      throw WebError("\(path) holds no API token (the file must hold only the token, on one line)")
    }
    return lines[0]
  }

  static func read(_ path: String, setting: String) throws(WebError) -> [UInt8] {
    let file: (bytes: [UInt8], mode: UInt32)
    do { file = try Files.readWithMode(path, limit: maximumByteCount) } catch {
      throw WebError("cannot read \(path): \(error.cause) (check the path in \(setting))")
    }
    guard file.mode & 0o006 == 0 else { throw WebError("others can read or write \(path) (run chmod 600 \(path))") }
    guard file.bytes.count <= maximumByteCount else {
      throw WebError("\(path) is longer than \(maximumByteCount / 1024) KiB (check the path in \(setting))")
    }
    return file.bytes
  }

  /// Drops a byte order mark, comments, empty lines and the blanks around each line.
  static func lines(_ bytes: [UInt8]) -> [String] {
    bytes.dropFirst(bytes.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0).split { $0 == 10 || $0 == 13 }.map(trimmed)
      .filter { !$0.isEmpty && !$0.hasPrefix("#") && !$0.hasPrefix(";") }
  }

  static func trimmed(_ bytes: some BidirectionalCollection<UInt8>) -> String {
    String(decoding: bytes.trimmingEnds { $0 <= 32 }, as: UTF8.self)
  }

  static func isWord(_ text: String) -> Bool { !text.isEmpty && text.utf8.allSatisfy { (33..<127).contains($0) } }
}
