// OpenSSL's strings, names and times as Swift values.

internal import COpenSSL
internal import Glibc

enum OpenSSLText {
  /// Returns the text that `write` puts into a BIO.
  static func written(_ write: (OpaquePointer?) -> Int32) -> String {
    let output = BIO_new(BIO_s_mem())
    defer { BIO_free(output) }
    _ = write(output)
    var start: UnsafeRawPointer?
    let count = withUnsafeMutablePointer(to: &start) { BIO_ctrl(output, BIO_CTRL_INFO, 0, $0) }
    return String(decoding: UnsafeRawBufferPointer(start: start, count: max(0, count)), as: UTF8.self)
  }

  static func string(_ value: UnsafePointer<ASN1_STRING>?) -> String? {
    var bytes: UnsafeMutablePointer<UInt8>?
    let count = ASN1_STRING_to_UTF8(&bytes, value)
    guard count >= 0 else { return nil }
    defer { CRYPTO_free(bytes, nil, 0) }
    return String(decoding: UnsafeBufferPointer(start: bytes, count: Int(count)), as: UTF8.self)
  }

  static func address(_ value: UnsafePointer<ASN1_STRING>) -> String? {
    let count = ASN1_STRING_length(value)
    guard count == 4 || count == 16 else { return nil }
    return withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(INET6_ADDRSTRLEN)) { room in
      inet_ntop(count == 4 ? AF_INET : AF_INET6, ASN1_STRING_get0_data(value), room.baseAddress, socklen_t(room.count))
        .map { String(cString: $0) }
    }
  }

  static func part(_ kind: Int32, of name: OpaquePointer?) -> String? {
    X509_NAME_get_entry(name, X509_NAME_get_index_by_NID(name, kind, -1)).flatMap {
      string(X509_NAME_ENTRY_get_data($0))
    }
  }

  /// A short form for people: `Let's Encrypt R11`.
  static func title(of name: OpaquePointer?) -> String {
    let (common, organization) = (part(NID_commonName, of: name), part(NID_organizationName, of: name))
    guard let common, let organization, !common.hasPrefix(organization.prefix { $0 != " " }) else {
      return common ?? organization ?? "unnamed"
    }
    return "\(organization) \(common)"
  }

  /// OpenSSL's hash of the canonical form, so that two encodings of one name compare equal.
  static func hash(of name: OpaquePointer?) -> UInt { X509_NAME_hash_ex(name, nil, nil, nil) }

  static func der(of name: OpaquePointer?) -> [UInt8] {
    var start: UnsafePointer<UInt8>?
    var count = 0
    return X509_NAME_get0_der(name, &start, &count) == 1 ? Array(UnsafeBufferPointer(start: start, count: count)) : []
  }

  static func unixSeconds(_ time: UnsafePointer<ASN1_TIME>?) -> Int64? {
    var parts = tm()
    guard let time, ASN1_TIME_to_tm(time, &parts) == 1 else { return nil }
    return Int64(timegm(&parts))
  }
}
