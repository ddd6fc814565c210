// The blocks of a PEM file, decoded by OpenSSL. Files that editors, mail or `cat` have bent are straightened first, and other
// formats are recognised so that the message can name the command that converts them.

internal import COpenSSL
internal import Glibc
internal import Kernel

/// The reason why a file cannot be used.
package struct CertificateFault: Error, Hashable, Sendable, CustomStringConvertible {
  /// A sentence that names the file.
  package var cause: String
  package var remedy: String?
  /// The file may exist on the node, although it is not on this machine.
  var isAbsent = false
  /// The system refused to read the file, and may not do so next time.
  var mayPass = false
  /// The file is in no format that certificates or keys come in.
  var isUnrelated = false
  /// The file is left out, or other certificates are served for its names.
  private(set) var isUnserved = false

  init(_ cause: String, _ remedy: String? = nil) {
    self.cause = cause
    self.remedy = remedy
  }

  init(_ error: SystemError, path: String) {
    self.init("cannot read \(path): \(error.cause)", error.code == EACCES ? "usually only root can read keys" : nil)
    isAbsent = error.isNoSuchFile
    mayPass = true
  }

  fileprivate var unrelated: Self {
    var fault = self
    fault.isUnrelated = true
    return fault
  }

  var unserved: Self {
    var fault = self
    fault.isUnserved = true
    return fault
  }

  package var description: String { cause + (remedy.map { " (\($0))" } ?? "") }
}

struct PEMBlock {
  var label: String
  var der: [UInt8]
  var isEncrypted = false

  /// The block in its standard form.
  var text: String { OpenSSLText.written { PEM_write_bio($0, label, "", der, der.count) } }

  /// Calls one of OpenSSL's `d2i` functions.
  func decoded<Value>(by decode: (UnsafeMutablePointer<UnsafePointer<UInt8>?>, Int) -> Value?) -> Value? {
    defer { ERR_clear_error() }
    return der.withUnsafeBufferPointer { buffer in
      var cursor = buffer.baseAddress
      return decode(&cursor, buffer.count)
    }
  }
}

struct PEMFile {
  /// Longer files with a certificate or a key are refused.
  static let maximumByteCount = 1 << 20

  let blocks: [PEMBlock]

  var certificates: [PEMBlock] { blocks.filter { $0.label == "CERTIFICATE" || $0.label == "X509 CERTIFICATE" } }
  var keys: [PEMBlock] { blocks.filter { $0.label.hasSuffix("PRIVATE KEY") } }
  var revocationLists: [PEMBlock] { blocks.filter { $0.label == "X509 CRL" } }

  init(path: String, limit: Int = Self.maximumByteCount) throws(CertificateFault) {
    let bytes: [UInt8]
    do { bytes = try Files.readWithMode(path, limit: limit).bytes } catch { throw CertificateFault(error, path: path) }
    guard bytes.count <= limit else {
      throw CertificateFault("\(path) is longer than \(limit >> 20) MiB", "is this the right file?").unrelated
    }
    try self.init(bytes, path: path)
  }

  init(_ bytes: [UInt8], path: String) throws(CertificateFault) {
    guard let blocks = Self.blocks(in: bytes) ?? Self.blocks(in: Self.straightened(bytes)) else {
      throw Self.fault(of: bytes, path: path)
    }
    if blocks.contains(where: { $0.label == "PKCS7" }) {
      throw .init("\(path) is PKCS#7", "convert it: openssl pkcs7 -print_certs -in \(path) -out NEW.crt")
    }
    self.blocks = blocks
  }

  /// Returns nil unless every block is read, because OpenSSL silently skips one whose first line is bent.
  private static func blocks(in bytes: [UInt8]) -> [PEMBlock]? {
    let expected = max(count("--BEGIN", in: bytes), count("--END", in: bytes))
    guard expected > 0 else { return nil }
    return bytes.withUnsafeBytes { buffer in
      let input = BIO_new_mem_buf(buffer.baseAddress, Int32(buffer.count))
      defer { BIO_free(input) }
      var blocks: [PEMBlock] = []
      while blocks.count < expected, let block = next(from: input) { blocks.append(block) }
      ERR_clear_error()
      return blocks.count == expected ? blocks : nil
    }
  }

  private static func next(from input: OpaquePointer?) -> PEMBlock? {
    var name: UnsafeMutablePointer<CChar>?
    var header: UnsafeMutablePointer<CChar>?
    var data: UnsafeMutablePointer<UInt8>?
    var length = 0
    guard PEM_read_bio(input, &name, &header, &data, &length) == 1, let name, let header else { return nil }
    defer {
      CRYPTO_free(name, nil, 0)
      CRYPTO_free(header, nil, 0)
      CRYPTO_clear_free(data, length, nil, 0)
    }
    let label = String(cString: name)
    let isEncrypted = label.hasPrefix("ENCRYPTED") || strstr(header, "ENCRYPTED") != nil
    // OpenSSL takes the lines before a stray empty line for a header.
    guard isEncrypted || header.pointee == 0 else { return nil }
    return PEMBlock(label: label, der: Array(UnsafeBufferPointer(start: data, count: length)), isEncrypted: isEncrypted)
  }

  /// Text with a zero byte counts as having no marks, so it is straightened first.
  private static func count(_ mark: String, in bytes: [UInt8]) -> Int {
    (bytes + [0]).withUnsafeBytes { buffer in
      guard var rest = buffer.bindMemory(to: CChar.self).baseAddress, strlen(rest) == bytes.count else { return 0 }
      var count = 0
      while let found = strstr(rest, mark) {
        count += 1
        rest = UnsafePointer(found + 1)
      }
      return count
    }
  }

  /// Keeps only ASCII, which undoes byte-order marks and UTF-16. Each mark gets a line of its own, without indentation.
  private static func straightened(_ bytes: [UInt8]) -> [UInt8] {
    let ascii = bytes.filter { (1..<128).contains($0) }.map { $0 == UInt8(ascii: "\r") ? UInt8(ascii: "\n") : $0 }
    var text = ""
    for part in String(decoding: ascii, as: UTF8.self).split(separator: "-----") {
      if part.hasPrefix("BEGIN ") || part.hasPrefix("END ") {
        text += "-----\(part)-----\n"
        continue
      }
      for line in part.split(separator: "\n") where !line.allSatisfy(\.isWhitespace) {
        text += line.filter { !$0.isWhitespace } + (line.contains("DEK-Info") ? "\n\n" : "\n")
      }
    }
    return Array(text.utf8)
  }

  private static func fault(of bytes: [UInt8], path: String) -> CertificateFault {
    if bytes.isEmpty { return CertificateFault("\(path) is empty", "copy it again").unrelated }
    if bytes.starts(with: [0xfe, 0xed, 0xfe, 0xed]) {
      return .init("\(path) is a Java keystore, not PEM", "export it with keytool -importkeystore and openssl pkcs12")
    }
    let whole = PEMBlock(label: "", der: bytes)
    func der(_ tool: String) -> CertificateFault {
      .init("\(path) is DER, not PEM", "convert it: openssl \(tool) -inform der -in \(path) -out NEW.pem")
    }
    if whole.decoded(by: { d2i_X509(nil, $0, $1).map(X509_free) }) != nil { return der("x509") }
    if whole.decoded(by: { d2i_X509_CRL(nil, $0, $1).map(X509_CRL_free) }) != nil { return der("crl") }
    if whole.decoded(by: { d2i_PKCS7(nil, $0, $1).map(PKCS7_free) }) != nil { return der("pkcs7 -print_certs") }
    if whole.decoded(by: { d2i_PKCS12(nil, $0, $1).map(PKCS12_free) }) != nil {
      return .init("\(path) is PKCS#12, not PEM", "convert it: openssl pkcs12 -noenc -in \(path) -out NEW.pem")
    }
    if whole.decoded(by: { d2i_AutoPrivateKey(nil, $0, $1).map(EVP_PKEY_free) }) != nil { return der("pkey") }
    if count("--BEGIN", in: straightened(bytes)) > 0 { return .init("\(path) is cut off or damaged", "copy it again") }
    return CertificateFault("\(path) is not PEM", "a PEM file has lines such as -----BEGIN CERTIFICATE-----").unrelated
  }
}
