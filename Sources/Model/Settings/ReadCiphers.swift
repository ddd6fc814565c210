// `tls.ciphers` and `tls.ciphersuites`. OpenSSL itself judges a list, since a list that it refuses would fail every handshake.

internal import COpenSSL
import Control

extension Reader {
  private static let longestCipherList = 4096
  private static let suites = [
    "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256", "TLS_AES_128_CCM_SHA256",
    "TLS_AES_128_CCM_8_SHA256",
  ]

  func ciphers(_ fields: Fields, inherited: TLSCiphers? = nil, needsECDSA: Bool = false) -> TLSCiphers? {
    var ciphers = inherited ?? TLSCiphers()
    if let field = fields["ciphers"] { ciphers.v12 = cipherList(field, needsECDSA: needsECDSA) }
    if let field = fields["ciphersuites"] { ciphers.v13 = suiteList(field) }
    return ciphers == TLSCiphers() ? nil : ciphers
  }

  private func cipherWords(_ field: Field, example: String) -> [String]? {
    let text = field.text ?? ""
    let words = text.split { ":, \n".contains($0) }.map(String.init)
    guard !words.isEmpty, text.utf8.count <= Self.longestCipherList, words.allSatisfy({ HTTPWords.isVisible($0) })
    else {
      wrongType(field, "names with colons between them", example: example)
      return nil
    }
    return words
  }

  private func cipherList(_ field: Field, needsECDSA: Bool) -> String? {
    guard let words = cipherWords(field, example: "ECDHE+AESGCM:ECDHE+CHACHA20") else { return nil }
    let list = words.joined(separator: ":")
    let context = SSL_CTX_new(TLS_method())
    defer {
      SSL_CTX_free(context)
      ERR_clear_error()
    }
    func selects(_ list: String) -> Bool {
      context != nil && SSL_CTX_set_cipher_list(context, list + TLSCiphers.exclusions) == 1
    }
    guard selects(list) else {
      add(
        field.position, "\(field.path): \"\(list.abbreviated)\" selects no usable cipher of TLS 1.2",
        words.contains(where: Self.suites.contains)
          ? "put the ciphers of TLS 1.3 into `ciphersuites`" : "for instance ECDHE+AESGCM; see `openssl ciphers -v`")
      return nil
    }
    if list.uppercased().split(separator: "@").contains(where: Self.raisesLevel) {
      add(
        field.position, "\(field.path): a security level above 2 rejects ordinary certificates",
        "remove @SECLEVEL, and list the ciphers that you allow")
      return nil
    }
    // OpenSSL skips a misspelled name in silence.
    let idle = words.filter { !"!-+@".contains($0.first ?? "!") && !selects($0) }
    if let first = idle.first {
      let rest = idle.count > 1 ? " and \(idle.count - 1) more" : ""
      remarks.append("\(field.path): OpenSSL has no usable cipher of TLS 1.2 for \"\(first.abbreviated)\"\(rest)")
    }
    if needsECDSA, !selects(list + ":!aRSA:!aDSS") {
      remarks.append(
        "\(field.path) has no ECDSA cipher, so TLS 1.2 clients cannot use certificates by ACME (add ECDHE+AESGCM)")
    }
    return list
  }

  private static func raisesLevel(_ command: Substring) -> Bool {
    (3...5).contains { command.hasPrefix("SECLEVEL=\($0)") }
  }

  private func suiteList(_ field: Field) -> String? {
    guard let words = cipherWords(field, example: Self.suites.prefix(2).joined(separator: ":")) else { return nil }
    guard let unknown = words.first(where: { !Self.suites.contains($0) }) else { return words.joined(separator: ":") }
    add(
      field.position, "\(field.path): \"\(unknown.abbreviated)\" is not a cipher of TLS 1.3",
      "choose from \(Self.suites.joined(separator: ", "))")
    return nil
  }
}
