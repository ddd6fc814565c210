// A certificate as it lies on the disk and travels between agents: a line that names the directory, the chain, and the key.

package import ACME
internal import COpenSSL
internal import Glibc
internal import Primitives

package struct IssuedFile: Sendable {
  /// A longer file is refused. It must fit a frame of the agents' channel.
  package static let maximumByteCount = 32 * 1024
  private static let directoryLabel = "Directory: "

  package let text: String
  package let certificate: IssuedCertificate
  /// Its name in RFC 9773; nil without an authority key identifier.
  package let identifier: String?

  /// Takes only the certificates of `chain`, so an authority cannot plant a key.
  package init(name: String, directory: String, chain: String, key: String) throws(OrderFailure) {
    let chain = Self.reading(chain) { bio in
      var bytes: [UInt8] = []
      while bytes.count <= Self.maximumByteCount, let one = PEM_read_bio_X509(bio, nil, { _, _, _, _ in -1 }, nil) {
        bytes += written { PEM_write_bio_X509($0, one) } ?? []
        X509_free(one)
      }
      return String(decoding: bytes, as: UTF8.self)
    }
    try self.init(name: name, text: "\(Self.directoryLabel)\(directory)\n\(chain)\(key)")
  }

  package init(name: String, text: String) throws(OrderFailure) {
    guard text.utf8.count <= Self.maximumByteCount else { throw OrderFailure("the certificate is longer than 32 KiB") }
    // The callbacks keep OpenSSL from asking a terminal for a passphrase.
    let leaf = Self.reading(text) { PEM_read_bio_X509($0, nil, { _, _, _, _ in -1 }, nil) }
    let key = Self.reading(text) { PEM_read_bio_PrivateKey($0, nil, { _, _, _, _ in -1 }, nil) }
    defer {
      X509_free(leaf)
      EVP_PKEY_free(key)
      ERR_clear_error()
    }
    guard let leaf, let key, let der = written({ i2d_X509_bio($0, leaf) }) else {
      throw OrderFailure("the certificate or its key cannot be read")
    }
    guard X509_check_private_key(leaf, key) == 1 else {
      throw OrderFailure("the certificate does not match the private key")
    }
    guard X509_check_host(leaf, name, 0, 0, nil) == 1 else { throw OrderFailure("the certificate is not for \(name)") }
    guard let start = Self.time(X509_get0_notBefore(leaf)), let end = Self.time(X509_get0_notAfter(leaf)), start < end
    else {
      throw OrderFailure("the certificate has an invalid validity period")
    }
    let directory =
      text.hasPrefix(Self.directoryLabel) ? text.dropFirst(Self.directoryLabel.count).prefix { $0 != "\n" } : ""
    self.text = text
    certificate = IssuedCertificate(
      notBefore: start, notAfter: end, fingerprint: StableHash.hash(der), directory: StableHash.hash(directory.utf8))
    identifier = X509_get0_authority_key_id(leaf).map { authority in
      // DER puts a zero before a serial number whose first bit is set.
      let serial = Self.bytes(X509_get0_serialNumber(leaf))
      let sign: [UInt8] = serial.first ?? 0 >= 0x80 ? [0] : []
      return "\(Self.bytes(authority).base64URL).\((sign + serial).base64URL)"
    }
  }

  private static func reading<Value>(_ text: String, _ read: (OpaquePointer?) -> Value) -> Value {
    text.withCString {
      let bio = BIO_new_mem_buf($0, -1)
      defer { BIO_free(bio) }
      return read(bio)
    }
  }

  private static func bytes(_ string: UnsafePointer<ASN1_STRING>) -> [UInt8] {
    Array(UnsafeBufferPointer(start: ASN1_STRING_get0_data(string), count: Int(ASN1_STRING_length(string))))
  }

  private static func time(_ time: UnsafePointer<ASN1_TIME>) -> Seconds? {
    var parts = tm()
    guard ASN1_TIME_to_tm(time, &parts) == 1 else { return nil }
    let seconds = Seconds(timegm(&parts))
    return seconds.isPlausibleTime ? seconds : nil
  }
}
