// Authenticated encryption with AES-256-GCM, by OpenSSL. A sealed text is a random nonce, the ciphertext and the tag.

internal import COpenSSL

package struct SealingKey: Sendable {
  private static let nonceByteCount: Int = 12
  private static let tagByteCount: Int = 16

  private let key: [UInt8]

  /// `secret` is a key as `afloat keygen` makes it.
  package init(secret: [UInt8]) { key = KeyDerivation.derive(.sealedFiles, from: secret, byteCount: 32) }

  package func seal(_ bytes: [UInt8]) -> [UInt8] {
    let nonce = SecureRandom.bytes(Self.nonceByteCount)
    var tag = [UInt8](repeating: 0, count: Self.tagByteCount)
    guard let sealed = transform(bytes, nonce: nonce, tag: &tag, encrypts: true) else {
      preconditionFailure("a valid key encrypts")
    }
    return nonce + sealed + tag
  }

  /// Nil if another key has sealed the bytes, or if they were changed.
  package func open(_ bytes: [UInt8]) -> [UInt8]? {
    guard bytes.count >= Self.nonceByteCount + Self.tagByteCount else { return nil }
    var tag = Array(bytes.suffix(Self.tagByteCount))
    return transform(
      Array(bytes.dropFirst(Self.nonceByteCount).dropLast(Self.tagByteCount)),
      nonce: Array(bytes.prefix(Self.nonceByteCount)), tag: &tag, encrypts: false)
  }

  private func transform(_ bytes: [UInt8], nonce: [UInt8], tag: inout [UInt8], encrypts: Bool) -> [UInt8]? {
    let context = EVP_CIPHER_CTX_new()
    defer {
      EVP_CIPHER_CTX_free(context)
      ERR_clear_error()
    }
    // GCM writes all its output in the update.
    var (output, rest, count) = (bytes, [UInt8](repeating: 0, count: Self.tagByteCount), Int32(0))
    let tagCount = Int32(tag.count)
    guard EVP_CipherInit_ex(context, EVP_aes_256_gcm(), nil, key, nonce, encrypts ? 1 : 0) == 1,
      encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, tagCount, &tag) == 1,
      bytes.isEmpty || EVP_CipherUpdate(context, &output, &count, bytes, Int32(bytes.count)) == 1,
      EVP_CipherFinal_ex(context, &rest, &count) == 1,
      !encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, tagCount, &tag) == 1
    else { return nil }
    return output
  }
}
