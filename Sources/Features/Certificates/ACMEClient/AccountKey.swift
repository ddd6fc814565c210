// The key of the ACME account: ECDSA P-256, made from a seed so that every node arrives at the same one. It signs requests as JWS.

internal import COpenSSL
internal import Cryptography
internal import FoundationEssentials

package final class AccountKey {
  private let key: OpaquePointer
  /// The public key in the canonical form of RFC 7638.
  package let jwk: String

  /// The seed for a cluster key, or for a lone balancer's secret. It does not reveal the secret.
  package static func seed(from secret: [UInt8]) -> [UInt8] {
    KeyDerivation.derive(.acmeAccount, from: secret, byteCount: 48)
  }

  /// The private key is seed mod (n − 1) + 1. The seed has 128 bits more than n, which makes the bias negligible.
  package init(seed: [UInt8]) {
    key = EC_KEY_new_by_curve_name(NID_X9_62_prime256v1)
    let group = EC_KEY_get0_group(key)
    let (context, point) = (BN_CTX_new(), EC_POINT_new(group))
    let (wide, range, scalar) = (BN_bin2bn(seed, Int32(seed.count), nil), BN_dup(EC_GROUP_get0_order(group)), BN_new())
    defer {
      for number in [wide, range, scalar] { BN_clear_free(number) }
      EC_POINT_free(point)
      BN_CTX_free(context)
    }
    var bytes = [UInt8](repeating: 0, count: 65)
    let results = [
      BN_sub_word(range, 1), BN_nnmod(scalar, wide, range, context), BN_add_word(scalar, 1),
      EC_POINT_mul(group, point, scalar, nil, nil, context), EC_KEY_set_private_key(key, scalar),
      EC_KEY_set_public_key(key, point),
    ]
    let count = EC_POINT_point2oct(group, point, POINT_CONVERSION_UNCOMPRESSED, &bytes, 65, context)
    precondition(results.allSatisfy { $0 == 1 } && count == 65, "every seed gives a key")
    jwk = #"{"crv":"P-256","kty":"EC","x":"\#(bytes[1...32].base64URL)","y":"\#(bytes[33...].base64URL)"}"#
  }

  deinit { EC_KEY_free(key) }

  package var thumbprint: String { Self.digest(jwk).base64URL }

  /// The body of a request (RFC 8555, section 6.2). Without `account` it carries the public key.
  func sign(_ payload: String, url: String, nonce: String, account: String?) -> String {
    let signer = account.map { #""kid":\#($0.asJSON)"# } ?? #""jwk":\#(jwk)"#
    let head = #"{"alg":"ES256",\#(signer),"nonce":\#(nonce.asJSON),"url":\#(url.asJSON)}"#.utf8.base64URL
    let body = payload.utf8.base64URL
    guard let signature = ECDSA_do_sign(Self.digest("\(head).\(body)"), 32, key) else {
      preconditionFailure("a valid key signs")
    }
    defer { ECDSA_SIG_free(signature) }
    let halves = [ECDSA_SIG_get0_r(signature), ECDSA_SIG_get0_s(signature)].flatMap { number -> [UInt8] in
      var bytes = [UInt8](repeating: 0, count: 32)
      BN_bn2binpad(number, &bytes, 32)
      return bytes
    }
    return #"{"protected":"\#(head)","payload":"\#(body)","signature":"\#(halves.base64URL)"}"#
  }

  /// The `externalAccountBinding` of a new account (RFC 8555, section 7.3.4).
  func proof(of binding: ACMEJob.Binding, url: String) -> String {
    let head = #"{"alg":"HS256","kid":\#(binding.id.asJSON),"url":\#(url.asJSON)}"#.utf8.base64URL
    let body = jwk.utf8.base64URL
    let tag = Array("\(head).\(body)".utf8).withUnsafeBytes { AuthenticationKey(bytes: binding.key).digest(of: $0) }
    return #"{"protected":"\#(head)","payload":"\#(body)","signature":"\#(tag.bytes.base64URL)"}"#
  }

  private static func digest(_ text: String) -> [UInt8] {
    var digest = [UInt8](repeating: 0, count: 32)
    SHA256(Array(text.utf8), text.utf8.count, &digest)
    return digest
  }
}

extension Sequence<UInt8> {
  var base64URL: String {
    String(Data(self).base64EncodedString().compactMap { $0 == "=" ? nil : $0 == "+" ? "-" : $0 == "/" ? "_" : $0 })
  }
}

extension String {
  /// The text as a JSON string.
  var asJSON: String { String(decoding: (try? JSONEncoder().encode(self)) ?? Data(), as: UTF8.self) }
}
