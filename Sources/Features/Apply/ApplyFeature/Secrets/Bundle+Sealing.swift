// A bundle carries the secrets that a witness does not need encrypted with apply.key, which a witness lacks. So a witness can
// still store a version and pass it on, as the agreement requires of every voter.

package import Apply
internal import Cryptography
internal import Settings

extension Bundle {
  /// The form in which members store and send the bundle. `applyKey` is the secret in apply.key.
  package func sealing(_ names: Set<String>, applyKey: [UInt8]) -> Bundle {
    var (bundle, sealed) = (self, [String: File]())
    let key = SealingKey(secret: applyKey)
    for (name, file) in files where names.contains(name) {
      sealed[name] = File(bytes: key.seal(file.bytes), mode: file.mode, group: file.group)
      bundle.files[name] = nil
    }
    // Release 0.3.0 must refuse the bundle, because it would run it without these files.
    if !sealed.isEmpty { (bundle.sealed, bundle.format) = (sealed, Self.sealedFormat) }
    return bundle
  }

  /// Adds the sealed files that this key opens to `files`.
  package func opened(applyKey: [UInt8]?) -> Bundle {
    guard let sealed, let key = applyKey.map(SealingKey.init) else { return self }
    var bundle = self
    for (name, file) in sealed {
      bundle.files[name] = key.open(file.bytes).map { File(bytes: $0, mode: file.mode, group: file.group) }
    }
    return bundle
  }
}
