// Keys from keys. The cluster's one secret never signs anything itself: every use has a key of its own, derived by name
// (HKDF-SHA256, RFC 5869), so that what leaks from one use (a cookie's key in the balancer) opens no other.

/// What the 32 bytes of a cluster key are used for. The names are part of the wire protocol: nodes must agree on them.
package enum KeyPurpose: String, CaseIterable, Sendable {
  /// Tags of the electors' datagrams.
  case heartbeat = "afloat heartbeat 1"
  /// The id that names the heartbeat key in a datagram's header.
  case heartbeatKeyID = "afloat heartbeat key id 1"
  /// Tags of the balancer's affinity cookies.
  case cookie = "afloat cookie 1"
  /// Keys of TLS session tickets; the epoch and the listener follow in the label.
  case ticket = "afloat ticket 1"
  /// The pre-shared key of the channel between agents.
  case channel = "afloat channel 1"
  /// The root of the keys of a zone's invitations and servers.
  case servers = "afloat servers 1"
  /// Tags of the datagrams between sites, from `dns.key`.
  case sites = "afloat sites 1"
  /// The seed of the ACME account's key.
  case acmeAccount = "afloat acme account 1"
  /// The key that signs the versions of `afloat apply`, from apply.key.
  case versions = "afloat versions 1"
  /// The key that encrypts the files which `afloat apply` withholds from witnesses, from apply.key.
  case sealedFiles = "afloat sealed files 1"
  /// The identity and the pre-shared key of a member's invitation, from its secret.
  case memberInvitation = "afloat member invitation 1"
  /// The pre-shared key with which a member asks whether it was removed, from the public half of apply.key.
  case removalNotice = "afloat removal notice 1"
  /// The seed of the authority of `api.tls: auto`, from authority.key. Number 1 was an authority without name constraints.
  case apiAuthority = "afloat api authority 2"
  /// The token in the frames of the members' tunnel.
  case tunnel = "afloat tunnel 1"
}

package enum KeyDerivation {
  /// `byteCount` (at most 255 × 32) bytes for one purpose of a cluster key.
  package static func derive(_ purpose: KeyPurpose, from clusterKey: [UInt8], byteCount: Int) -> [UInt8] {
    hkdf(secret: clusterKey, salt: [], information: Array(purpose.rawValue.utf8), byteCount: byteCount)
  }

  /// HKDF-SHA256, RFC 5869 section 2.
  package static func hkdf(secret: [UInt8], salt: [UInt8], information: [UInt8], byteCount: Int) -> [UInt8] {
    precondition(byteCount <= 255 * AuthenticationKey.digestByteCount, "HKDF gives at most 8,160 bytes")
    let extracted = secret.withUnsafeBytes { AuthenticationKey(bytes: salt).digest(of: $0) }
    let key = AuthenticationKey(bytes: extracted.bytes)
    var output: [UInt8] = []
    var previous: [UInt8] = []
    var counter: UInt8 = 1
    while output.count < byteCount {
      previous = (previous + information + [counter]).withUnsafeBytes { key.digest(of: $0).bytes }
      output += previous
      counter &+= 1
    }
    return Array(output.prefix(byteCount))
  }
}
