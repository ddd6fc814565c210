// The key that signs versions. A configuration can name programs that run as root, so the cluster's key, which electors and
// witnesses hold, is not enough to change it. A witness has only the public half.

internal import AgentKit
internal import Apply
internal import Cryptography
internal import Kernel
internal import Primitives
internal import Settings

struct ApplyKeys: Sendable {
  static let publicName = "apply.pub"

  /// The content of apply.key.
  let secret: [UInt8]?
  let signing: SigningKey?
  private let publicKey: [UInt8]

  init(in directory: String) throws(Refusal) {
    func read(_ name: String, forbidding mask: UInt32) throws(Refusal) -> [UInt8]? {
      let path = "\(directory)/\(name)"
      guard Files.exists(path) else { return nil }
      guard let (bytes, mode) = try? Files.readWithMode(path, limit: 4_096), let key = ClusterKey.parse(bytes),
        mode & mask == 0
      else {
        throw Refusal(
          .conflict, "\(path) must be a valid key file with mode 0600", advice: "copy it from another member")
      }
      return key
    }
    secret = try read(Bundle.privateKeyName, forbidding: 0o077)
    signing = secret.map(SigningKey.init)
    let found = if let signing { Optional(signing.publicKey) } else { try read(Self.publicName, forbidding: 0o022) }
    guard let publicKey = found else {
      throw Refusal(
        .conflict, "cluster.apply needs \(directory)/\(Bundle.privateKeyName), which is missing",
        advice:
          "create the key with `afloat keygen` and copy it to each member with mode 0600; a witness needs only \(Self.publicName)"
      )
    }
    self.publicKey = publicKey
  }

  var publicFile: Bundle.File { Bundle.File(bytes: Array((ClusterKey.line(publicKey) + "\n").utf8), mode: 0o644) }

  /// It outlasts rotations of the cluster's key, and witnesses have it too.
  var noticeKey: [UInt8] { KeyDerivation.derive(.removalNotice, from: publicKey, byteCount: 32) }

  func verifies(_ version: Version) -> Bool {
    Hexadecimal.bytes(version.signature).map {
      SigningKey.verify($0, of: Array(version.signedText.utf8), publicKey: publicKey)
    }
      ?? false
  }
}

extension Bundle.File {
  static func newKey() -> Self {
    Self(bytes: Array((ClusterKey.line(SecureRandom.bytes(32)) + "\n").utf8), mode: 0o600)
  }
}
