// The files of one version, by their names below the configuration's directory.

package import Primitives

package struct Bundle: Codable, Equatable, Sendable {
  /// A larger bundle is refused.
  package static let maximumByteCount = 4 << 20
  package static let maximumFileCount = 1_000
  package static let maximumDepth = 8
  /// Hand-edited files that a version has replaced are kept below this directory.
  package static let editedDirectory = "edited"
  package static let privateKeyName = "apply.key"
  /// The format of a bundle with `sealed` files. All others have format 1.
  package static let sealedFormat: Int = 2

  package struct File: Equatable, Sendable {
    package var bytes: [UInt8]
    package var mode: UInt32
    /// Nil for root.
    package var group: String?

    package init(bytes: [UInt8], mode: UInt32, group: String? = nil) {
      (self.bytes, self.mode, self.group) = (bytes, mode, group)
    }

    /// Every file is searched several times, and an address list has megabytes. So the search belongs in an optimised module.
    package func holds(_ text: String) -> Bool {
      let wanted: [UInt8] = Array(text.utf8)
      return bytes.indices.contains { bytes[$0] == wanted.first && bytes[$0...].starts(with: wanted) }
    }
  }

  package var format = 1
  /// The configuration file. Each member stores it under its own name for it.
  package var main: File
  /// The files that `main` names.
  package var files: [String: File] = [:]
  package var directoryModes: [String: UInt32] = [:]
  /// An earlier version's file is removed if it has one of these names, or lies below one, and is not in `files`.
  package var owned: [String] = []
  /// These names are symbolic links on the author's member. The other members keep what they have there.
  package var links: [String]?
  /// Its trial allows the errors that the earlier version had. Nil from an older release.
  package var isRollback: Bool?
  /// The hashes of the last configuration files that authors' members ran. No member takes one of those for a hand edit.
  package var replaces: [UInt64] = []
  /// Each version inherits it from the last one. Nil from an older release.
  package var secretHistory: SecretHistory?
  /// Encrypted files. A member that has opened them has them in `files` too.
  package var sealed: [String: File]?
  /// All members were known to have this level, so the next version need not reach them all to be sealed. Nil from an older release.
  package var level: ProtocolLevel?

  package init(main: File) { self.main = main }

  /// The sealed files that this member cannot open.
  package var withheld: [String] { (sealed ?? [:]).keys.filter { files[$0] == nil }.sorted() }

  /// True if a member removes its earlier version's file of this name.
  package func removes(_ name: String) -> Bool {
    func covers(_ place: String) -> Bool { name == place || name.hasPrefix(place + "/") }
    return files[name] == nil && sealed?[name] == nil && owned.contains(where: covers)
      && links?.contains(where: covers) != true
  }

  package static func isValid(name: String) -> Bool {
    let parts = name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map(Array.init)
    let dot = UInt8(ascii: ".")
    return parts.count <= maximumDepth && name != privateKeyName && parts.first != Array(editedDirectory.utf8)
      && parts.allSatisfy {
        (1...200).contains($0.count) && $0 != [dot] && $0 != [dot, dot] && $0.allSatisfy { $0 >= 32 }
      }
  }

  /// Nil if names and sizes are within the limits.
  package var problem: String? {
    if let name = (Array(files.keys) + directoryModes.keys + owned + (secretHistory?.names ?? [])).sorted().first(
      where: { !Self.isValid(name: $0) })
    {
      return "the file \(name.debugDescription) cannot be sent to other members (rename or move it)"
    }
    let byteCount = files.values.reduce(main.bytes.count) { $0 + $1.bytes.count }
    return files.count > Self.maximumFileCount || byteCount > Self.maximumByteCount ? Self.tooLarge : nil
  }

  package static let tooLarge =
    "the configuration references more than \(maximumFileCount) files or \(maximumByteCount >> 20) MiB in its directory "
    + "(move large directories out of the configuration directory, and copy them to each member yourself)"
}

extension Bundle.File: Codable {
  private enum CodingKeys: CodingKey { case bytes, mode, group }

  package init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    guard let bytes = Hexadecimal.bytes(try fields.decode(String.self, forKey: .bytes)) else {
      throw DecodingError.dataCorruptedError(forKey: .bytes, in: fields, debugDescription: "not hexadecimal")
    }
    self.init(
      bytes: bytes, mode: try fields.decode(UInt32.self, forKey: .mode) & 0o777,
      group: try fields.decodeIfPresent(String.self, forKey: .group))
  }

  package func encode(to encoder: any Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(Hexadecimal.text(bytes), forKey: .bytes)
    try fields.encode(mode, forKey: .mode)
    try fields.encodeIfPresent(group, forKey: .group)
  }
}
