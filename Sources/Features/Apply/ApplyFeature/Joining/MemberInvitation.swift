// The secret that admits one machine as a member. It proves both sides to each other, and has nothing to do with the cluster's key.

internal import APIModel
internal import Cryptography
internal import Primitives

struct MemberInvitation: Sendable {
  private static let byteCount = 20

  private let secret: [UInt8]

  init() { secret = SecureRandom.bytes(Self.byteCount) }

  /// Skips white space, which mails and terminals put into long words.
  init?(token: String) {
    let digits = token.dropFirst(JoinOrder.memberPrefix.count).filter { !$0.isWhitespace }.lowercased()
    guard let bytes = Hexadecimal.bytes(digits), bytes.count == Self.byteCount else { return nil }
    secret = bytes
  }

  var token: String { JoinOrder.memberPrefix + Hexadecimal.text(secret) }
  var key: [UInt8] { Array(derived.prefix(32)) }
  /// Travels in the clear, in the handshake.
  var identity: String { "afloat-member-1 \(Hexadecimal.text(derived.suffix(8)))" }

  private var derived: [UInt8] { KeyDerivation.derive(.memberInvitation, from: secret, byteCount: 40) }
}
