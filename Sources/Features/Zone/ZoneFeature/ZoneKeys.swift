// The keys of invitations and of servers. Each is a tag over its public identity, so core members store none of them, and no server
// can work out another's key or the cluster's.

internal import Cryptography
internal import Primitives
internal import Zone

struct ZoneKeys: Equatable, Sendable {
  private let cluster: String
  private let secrets: [[UInt8]]
  /// In the order of the cluster's keys. The first one issues.
  let ids: [String]

  init(cluster: String, clusterKeys: [[UInt8]]) {
    self.cluster = cluster
    secrets = clusterKeys.map { KeyDerivation.derive(.servers, from: $0, byteCount: 32) }
    ids = secrets.map { Hexadecimal.text(Self.tag($0, ["key id"]).prefix(4)) }
  }

  /// Nil if the identity names none of our keys.
  func key(for identity: ZoneIdentity) -> [UInt8]? {
    ids.firstIndex(of: identity.keyID).map { key(identity, secrets[$0]) }
  }

  func token(for invitation: Invitation) -> String {
    let identity = ZoneIdentity(keyID: ids[0], .invited(invitation))
    return identity.token(key: key(identity, secrets[0]))
  }

  func key(of name: NodeName, _ serial: Serial) -> ServerKey {
    ServerKey(id: ids[0], secret: Hexadecimal.text(key(ZoneIdentity(keyID: ids[0], .server(name, serial)), secrets[0])))
  }

  static func serial(of join: JoinMessage) -> Serial {
    Serial(bytes: tag(Array(join.claim.utf8), ["serial", join.name.text]))
  }

  private func key(_ identity: ZoneIdentity, _ secret: [UInt8]) -> [UInt8] {
    switch identity.holder {
    case .invited: Self.tag(secret, ["invite", cluster, identity.text])
    case .server(let name, let serial): Self.tag(secret, ["server", cluster, name.text, serial.description])
    }
  }

  /// HMAC-SHA256 over the texts, each behind its length in two bytes.
  private static func tag(_ secret: [UInt8], _ texts: [String]) -> [UInt8] {
    let bytes = texts.flatMap { [UInt8($0.utf8.count >> 8), UInt8($0.utf8.count & 255)] + $0.utf8 }
    let key = AuthenticationKey(bytes: secret)
    return bytes.withUnsafeBytes { key.digest(of: $0).bytes }
  }
}
