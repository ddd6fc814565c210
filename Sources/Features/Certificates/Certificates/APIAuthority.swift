// The cluster's own certificate authority, for `api.tls: auto`. Its key and name come from one shared secret, so each node makes
// its own certificates, and the authority's certificate from any node verifies them all.

internal import COpenSSL
package import Control
package import Primitives

package struct APIAuthority: Sendable {
  /// Browsers refuse a longer one.
  package static let lifetimeSeconds: Int64 = 397 * 86_400
  /// 2025 to 2099.
  private static let validity: ClosedRange<Int64> = 1_735_689_600...4_070_908_800

  /// The same on all nodes with one key.
  package let name: String
  /// PEM text.
  package let certificate: String
  package let served: [ServedCertificate]

  /// `seed` has 48 bytes. Nil if OpenSSL fails. Names and addresses outside `scope` are omitted.
  /// Clients reject a whole certificate for one entry that their copy of the authority does not cover, so each entry gets its own.
  /// - Parameter translated: addresses that clients reach through NAT. Each certificate for an address has them too.
  package init?(
    seed: [UInt8], scope: AuthorityScope, names: [String], addresses: [IPAddress], translated: [IPAddress], now: Int64
  ) {
    let (authorityKey, ownKey, authority) = (Self.key(seed: seed), Self.key(seed: nil), X509_new())
    defer {
      X509_free(authority)
      for one in [authorityKey, ownKey] { EVP_PKEY_free(one) }
      ERR_clear_error()
    }
    name = "Afloat API authority \(String(StableHash.hash(seed) >> 32, radix: 16))"
    guard
      Self.fill(
        authority, name, authorityKey, Self.validity,
        [
          NID_basic_constraints: "critical,CA:TRUE,pathlen:0", NID_key_usage: "critical,keyCertSign,cRLSign",
          NID_ext_key_usage: "serverAuth", NID_name_constraints: scope.constraints,
        ], issuer: authority, authorityKey),
      let certificate = Self.text({ PEM_write_bio_X509($0, authority) }),
      let key = Self.text({ PEM_write_bio_PrivateKey($0, ownKey, nil, nil, 0, nil, nil) })
    else { return nil }
    let end = now + Self.lifetimeSeconds - 86_400
    let entries: [(name: String, subjects: [String])] =
      addresses.filter { scope.contains($0) }.map { address in
        ("\(address)", ([address] + translated.filter { $0 != address }).map { "IP:\($0)" })
      } + names.filter { scope.contains($0) }.map { ($0, ["DNS:\($0)"]) }
    var served: [ServedCertificate] = []
    for entry in entries {
      let own = X509_new()
      defer { X509_free(own) }
      guard
        Self.fill(
          own, "Afloat API", ownKey, now - 86_400...end,
          [
            NID_basic_constraints: "critical,CA:FALSE", NID_key_usage: "critical,digitalSignature",
            NID_ext_key_usage: "serverAuth", NID_subject_alt_name: entry.subjects.joined(separator: ","),
            NID_authority_key_identifier: "keyid",
          ], issuer: authority, authorityKey),
        let leaf = Self.text({ PEM_write_bio_X509($0, own) })
      else { return nil }
      served.append(
        ServedCertificate(
          identifier: "auto \(now) \(entry.name)", names: [entry.name], isRSA: false, notAfter: end, pem: leaf + key))
    }
    (self.certificate, self.served) = (certificate, served)
  }

  /// A P-256 key: a random one, or seed mod (n − 1) + 1.
  private static func key(seed: [UInt8]?) -> OpaquePointer? {
    let (pair, key) = (EC_KEY_new_by_curve_name(NID_X9_62_prime256v1), EVP_PKEY_new())
    let group = EC_KEY_get0_group(pair)
    let (context, point, range, scalar) = (
      BN_CTX_new(), EC_POINT_new(group), BN_dup(EC_GROUP_get0_order(group)), BN_new()
    )
    let wide = BN_bin2bn(seed ?? [], Int32(seed?.count ?? 0), nil)
    defer {
      for number in [wide, range, scalar] { BN_clear_free(number) }
      EC_POINT_free(point)
      BN_CTX_free(context)
      EC_KEY_free(pair)
    }
    let results =
      seed == nil
      ? [EC_KEY_generate_key(pair)]
      : [
        BN_sub_word(range, 1), BN_nnmod(scalar, wide, range, context), BN_add_word(scalar, 1),
        EC_POINT_mul(group, point, scalar, nil, nil, context), EC_KEY_set_private_key(pair, scalar),
        EC_KEY_set_public_key(pair, point),
      ]
    let isMade = results.allSatisfy { $0 == 1 } && EVP_PKEY_set1_EC_KEY(key, pair) == 1
    precondition(isMade, "every seed gives a key")
    return key
  }

  private static func fill(
    _ certificate: OpaquePointer?, _ name: String, _ key: OpaquePointer?, _ validity: ClosedRange<Int64>,
    _ extensions: KeyValuePairs<Int32, String>, issuer: OpaquePointer?, _ issuerKey: OpaquePointer?
  ) -> Bool {
    let text = Array(name.utf8.prefix(64))
    guard X509_set_version(certificate, 2) == 1,
      ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), .random(in: 1 ... .max)) == 1,
      ASN1_TIME_set(X509_getm_notBefore(certificate), Int(validity.lowerBound)) != nil,
      ASN1_TIME_set(X509_getm_notAfter(certificate), Int(validity.upperBound)) != nil,
      X509_NAME_add_entry_by_txt(
        X509_get_subject_name(certificate), "CN", MBSTRING_FLAG, text, Int32(text.count), -1, 0) == 1,
      X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) == 1, X509_set_pubkey(certificate, key) == 1
    else { return false }
    var context = X509V3_CTX()
    X509V3_set_ctx(&context, issuer, certificate, nil, nil, 0)
    for (kind, value) in [(NID_subject_key_identifier, "hash")] + extensions.map({ ($0.key, $0.value) }) {
      let made = X509V3_EXT_conf_nid(nil, &context, kind, value)
      defer { X509_EXTENSION_free(made) }
      guard made != nil, X509_add_ext(certificate, made, -1) == 1 else { return false }
    }
    return X509_sign(certificate, issuerKey, EVP_sha256()) > 0
  }

  private static func text(_ write: (OpaquePointer) -> Int32) -> String? {
    guard let bio = BIO_new(BIO_s_mem()) else { return nil }
    defer { BIO_free(bio) }
    guard write(bio) == 1 else { return nil }
    var bytes = [UInt8](repeating: 0, count: BIO_ctrl_pending(bio))
    return BIO_read(bio, &bytes, Int32(bytes.count)) == bytes.count ? String(decoding: bytes, as: UTF8.self) : nil
  }
}
