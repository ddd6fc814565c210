// The entries of /etc/hosts. The administrator writes them, so they deserve more trust than a name server's answer.

package import Primitives

package enum HostsFile {
  /// A larger file counts as empty.
  private static let largestByteCount = 16 << 20

  static func addresses(of name: String) -> [IPAddress] {
    addresses(of: name, in: (try? Files.read("/etc/hosts", limit: largestByteCount)) ?? [])
  }

  package static func addresses(of name: String, in file: [UInt8]) -> [IPAddress] {
    let wanted = (name.hasSuffix(".") ? String(name.dropLast()) : name).lowercased()
    return file.split(separator: UInt8(ascii: "\n")).compactMap { line in
      let words = line.prefix { $0 != UInt8(ascii: "#") }.split { $0 <= UInt8(ascii: " ") }
        .map { String(decoding: $0, as: UTF8.self) }
      return words.dropFirst().contains { $0.lowercased() == wanted } ? IPAddress(words[0]) : nil
    }
  }
}
