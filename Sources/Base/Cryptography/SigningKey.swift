// Ed25519 signatures (RFC 8032), by OpenSSL.

internal import COpenSSL

package struct SigningKey: Sendable {
  private let seed: [UInt8]
  package let publicKey: [UInt8]

  /// `secret` is a key as `afloat keygen` makes it.
  package init(secret: [UInt8]) {
    seed = KeyDerivation.derive(.versions, from: secret, byteCount: 32)
    let key = EVP_PKEY_new_raw_private_key(NID_ED25519, nil, seed, seed.count)
    defer { EVP_PKEY_free(key) }
    var (bytes, count) = ([UInt8](repeating: 0, count: 32), 32)
    let result = EVP_PKEY_get_raw_public_key(key, &bytes, &count)
    precondition(result == 1, "every seed gives a key")
    publicKey = bytes
  }

  package func sign(_ bytes: [UInt8]) -> [UInt8] {
    let (key, context) = (EVP_PKEY_new_raw_private_key(NID_ED25519, nil, seed, seed.count), EVP_MD_CTX_new())
    defer {
      EVP_MD_CTX_free(context)
      EVP_PKEY_free(key)
    }
    var (signature, count) = ([UInt8](repeating: 0, count: 64), 64)
    let isSigned =
      EVP_DigestSignInit(context, nil, nil, nil, key) == 1
      && EVP_DigestSign(context, &signature, &count, bytes, bytes.count) == 1
    precondition(isSigned, "a valid key signs")
    return signature
  }

  package static func verify(_ signature: [UInt8], of bytes: [UInt8], publicKey: [UInt8]) -> Bool {
    let (key, context) = (EVP_PKEY_new_raw_public_key(NID_ED25519, nil, publicKey, publicKey.count), EVP_MD_CTX_new())
    defer {
      EVP_MD_CTX_free(context)
      EVP_PKEY_free(key)
      ERR_clear_error()
    }
    return key != nil && EVP_DigestVerifyInit(context, nil, nil, nil, key) == 1
      && EVP_DigestVerify(context, signature, signature.count, bytes, bytes.count) == 1
  }
}
