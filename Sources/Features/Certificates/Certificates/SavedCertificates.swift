// Copies of the certificates that listeners serve from files, and of revocation lists, so that the last good one outlasts a restart.
// A copy is named by a hash of its content. So a start reads only the copies whose originals have changed.

internal import Kernel
internal import Primitives

package struct SavedCertificates: Sendable {
  /// One call of `save` writes for this long, and leaves the other copies to the next.
  private static let writingTime: TimeSpan = .milliseconds(200)

  private let directory: String

  package init(stateDirectory: String) { directory = stateDirectory + "/certificates" }

  static func keeps(_ place: CertificatePlace) -> Bool { place.kind == .served || place.kind == .revocations }

  private static func prefix(of place: CertificatePlace) -> String { "\(StableHash.hash(place.path))-" }

  /// A copy has the original's path and a zero byte before the PEM text.
  private static func copy(of good: Credential, path: String, at place: CertificatePlace) -> (
    name: String, text: String
  ) {
    let text: String = path + "\0" + good.pem
    return (prefix(of: place) + "\(StableHash.hash(text))", text)
  }

  /// By path: the valid copies whose originals are unusable, missing, or changed and still unchecked. A revocation list's
  /// copy only guards against an older list, so it counts for a usable, changed original, and even after its expiry.
  func replacements(for shelf: CertificateStock.Shelf, at place: CertificatePlace, now: Int64) -> [String: Credential] {
    let (prefix, isList): (String, Bool) = (Self.prefix(of: place), place.kind == .revocations)
    if isList, shelf.entries[place.path]?.good == nil { return [:] }
    var names = Set(((try? Files.names(in: directory)) ?? []).filter { $0.hasPrefix(prefix) })
    var settled: Set<String> = []
    for (path, entry) in shelf.entries where !names.isEmpty {
      guard let good = entry.good else { continue }
      if names.remove(Self.copy(of: good, path: path, at: place).name) != nil || entry.isChecked && !isList {
        settled.insert(path)
      }
    }
    let reader = CredentialReader()
    var found: [String: Credential] = [:]
    for name in names {
      guard let bytes = try? Files.read("\(directory)/\(name)"), let zero = bytes.firstIndex(of: 0),
        name == prefix + "\(StableHash.hash(bytes))", case let path = String(decoding: bytes[..<zero], as: UTF8.self),
        !settled.contains(path), let file = try? PEMFile(Array(bytes[(zero + 1)...]), path: path),
        let good = isList
          ? try? reader.revocations(path, file: file)
          : try? reader.served(CertificateSource(path: path, stamp: nil), file: file),
        isList || good.facts.isValid(at: now)
      else { continue }
      found[path] = good
    }
    return found
  }

  /// Makes the copies equal to the stock. False if that needs another call.
  package func save(_ stock: CertificateStock) throws -> Bool {
    let deadline: Instant = Clock.monotonic + Self.writingTime
    let present = Set(try Files.names(in: directory))
    var (outdated, isWhole): (Set<String>, Bool) = (present, true)
    for (place, shelf) in stock.shelves where Self.keeps(place) {
      for (path, entry) in shelf.entries {
        guard let good = entry.good else { continue }
        let (name, text) = Self.copy(of: good, path: path, at: place)
        if outdated.remove(name) != nil { continue }
        guard entry.isChecked, Clock.monotonic < deadline else {
          isWhole = false
          continue
        }
        try Files.makeDirectories(directory, mode: 0o700)
        try Files.replace("\(directory)/\(name)", with: Array(text.utf8), mode: 0o600)
      }
    }
    for name in outdated where isWhole { try Files.remove("\(directory)/\(name)") }
    return isWhole
  }
}
