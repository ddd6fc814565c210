// A fresh ECDSA P-256 key and the request to certify it for one name. The agent makes both, and only the request goes to the child.

package import ACME
internal import COpenSSL

package struct SigningRequest: Sendable {
  /// PEM text.
  package let key: String
  /// DER in base64url.
  package let request: String

  package init(name: String) throws(OrderFailure) {
    let (context, request) = (EVP_PKEY_CTX_new_from_name(nil, "EC", nil), X509_REQ_new())
    // The subject is empty, since a common name holds 64 bytes only. The extension must then be critical.
    let names = X509V3_EXT_conf_nid(nil, nil, NID_subject_alt_name, "critical,DNS:\(name)")
    let extensions = OPENSSL_sk_new_null()
    var key: OpaquePointer?
    defer {
      OPENSSL_sk_free(extensions)
      X509_EXTENSION_free(names)
      X509_REQ_free(request)
      EVP_PKEY_free(key)
      EVP_PKEY_CTX_free(context)
      ERR_clear_error()
    }
    guard names != nil, EVP_PKEY_keygen_init(context) == 1, EVP_PKEY_CTX_set_group_name(context, "P-256") == 1,
      EVP_PKEY_generate(context, &key) == 1, X509_REQ_set_pubkey(request, key) == 1,
      OPENSSL_sk_push(extensions, UnsafeRawPointer(names)) == 1, X509_REQ_add_extensions(request, extensions) == 1,
      X509_REQ_sign(request, key, EVP_sha256()) > 0, let der = written({ i2d_X509_REQ_bio($0, request) }),
      let pem = written({ PEM_write_bio_PrivateKey($0, key, nil, nil, 0, nil, nil) })
    else { throw OrderFailure("OpenSSL cannot make a key and a signing request for \(name)", isCounted: false) }
    self.key = String(decoding: pem, as: UTF8.self)
    self.request = der.base64URL
  }
}

/// The bytes that `write` puts into a BIO; nil unless it returns 1.
func written(_ write: (OpaquePointer) -> Int32) -> [UInt8]? {
  guard let bio = BIO_new(BIO_s_mem()) else { return nil }
  defer { BIO_free(bio) }
  guard write(bio) == 1 else { return nil }
  let count = BIO_ctrl_pending(bio)
  var bytes = [UInt8](repeating: 0, count: count)
  return BIO_read(bio, &bytes, Int32(count)) == count ? bytes : nil
}
