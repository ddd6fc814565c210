// From files to the PEM text that the balancer gets. OpenSSL 3.0 takes most of a millisecond to decode a key, so certificates are
// parsed here in a library context without algorithms, which leaves their keys undecoded. `KeyCheck` does the expensive part.

internal import COpenSSL

/// The usable content of a file: a chain with its key, authorities, or revocation lists.
struct Credential: Sendable {
  /// These describe the leaf, the authority that ends last, or the revocation list that ends first.
  var facts: CertificateFacts
  var pem: String
  /// The file with the key; nil where `pem` has none.
  var keyPath: String?
  /// The end of the issuer's certificate; nil if the file lacks that certificate.
  var issuerEnd: Int64?
  /// The intermediates, or the revocation lists: for each authority the one that ends last, in the order of their ends.
  var parts: [CertificateFacts] = []
  /// The self-signed certificates of a file of authorities: for each name the one that expires last.
  var roots: [CertificateFacts] = []
  /// Afloat has obtained it by ACME.
  var isOrdered = false
}

/// Lives for one look at the files.
final class CredentialReader {
  /// Longer files of authorities or revocation lists are refused.
  private static let maximumTrustByteCount = 16 << 20
  /// A file with a key and more certificates is refused.
  private static let maximumChainLength = 16
  /// Authorities beyond this count are parsed each time.
  private static let maximumRemembered = 256

  private typealias Parsed = (facts: CertificateFacts, text: String)

  let library = OSSL_LIB_CTX_new()
  private let provider: OpaquePointer?
  /// The key is the end of the signature, because hashing a whole certificate costs as much as decoding its base64.
  private var authorities: [ArraySlice<UInt8>: (der: [UInt8], parsed: Parsed)] = [:]
  private(set) lazy var keyCheck = KeyCheck()

  init() { provider = OSSL_PROVIDER_load(library, "null") }

  deinit {
    if let provider { OSSL_PROVIDER_unload(provider) }
    OSSL_LIB_CTX_free(library)
  }

  /// Returns nil for a file that only accompanies certificates: a key, a chain, parameters.
  func served(_ source: CertificateSource) throws(CertificateFault) -> Credential? {
    try served(source, file: PEMFile(path: source.path))
  }

  func served(_ source: CertificateSource, file: PEMFile) throws(CertificateFault) -> Credential? {
    let path = source.path
    let all = try certificates(in: file, path: path)
    let leaves = all.filter { !$0.facts.isAuthority && (all.count == 1 || !Self.issues($0, in: all)) }
    // `openssl req -x509` marks a self-signed server certificate as an authority.
    let hasKey = !file.keys.isEmpty || !source.keyPaths.isEmpty
    guard let leaf = leaves.first ?? (hasKey ? all.first { !Self.issues($0, in: all) } : nil) else { return nil }
    guard leaves.count <= 1, all.count <= Self.maximumChainLength else {
      throw .init(
        leaves.count > 1
          ? "\(path) contains more than one server certificate"
          : "\(path) contains more than \(Self.maximumChainLength) certificates",
        "give each server certificate a file of its own, with its intermediates")
    }
    // An authority whose key lies beside it is not served, so that this key never reaches the balancer.
    if leaf.facts.onlyIssues || leaf.facts.isAuthority && source.isNamedLikeAuthority { return nil }
    let keys = file.keys.isEmpty ? try Self.keys(beside: source) : file.keys.map { ($0, path) }
    let chain = Self.chain(from: leaf, in: all)
    let text = chain.map(\.text).joined()
    let parts = Self.latest(chain.dropFirst().map(\.facts))
    let issuerEnd = all.filter { $0.facts.subjectHash == leaf.facts.issuerHash }.map(\.facts.notAfter).max()
    let choices = keys.filter { !$0.block.isEncrypted }.map {
      Credential(facts: leaf.facts, pem: text + $0.block.text, keyPath: $0.path, issuerEnd: issuerEnd, parts: parts)
    }
    guard let first = choices.first else {
      throw .init(
        "the key in \(keys[0].path) is encrypted", "decrypt it: openssl pkey -in \(keys[0].path) -out NEW.key")
    }
    return choices.count == 1 ? first : choices.first { keyCheck.fault(of: $0, path: path) == nil } ?? first
  }

  /// The first certificate in the file that a server might show.
  func serverCertificate(in file: PEMFile, path: String) throws(CertificateFault) -> CertificateFacts? {
    let all = try certificates(in: file, path: path)
    return all.first { !Self.issues($0, in: all) && (!$0.facts.isAuthority || $0.facts.namesHost) }?.facts
  }

  func authorities(_ path: String) throws(CertificateFault) -> Credential {
    let all = try certificates(in: PEMFile(path: path, limit: Self.maximumTrustByteCount), path: path)
    guard var facts = all.map(\.facts).max(by: { $0.notAfter < $1.notAfter }) else {
      throw .init("\(path) holds no certificate", "it must contain the CA certificates")
    }
    facts.notBefore = all.reduce(facts.notBefore) { min($0, $1.facts.notBefore) }
    let latest = Self.latest(all.map(\.facts))
    return Credential(
      facts: facts, pem: all.map(\.text).joined(), parts: latest.filter { !$0.isSelfSigned },
      roots: latest.filter(\.isSelfSigned))
  }

  func revocations(_ path: String) throws(CertificateFault) -> Credential {
    try revocations(path, file: PEMFile(path: path, limit: Self.maximumTrustByteCount))
  }

  func revocations(_ path: String, file: PEMFile) throws(CertificateFault) -> Credential {
    let blocks = file.revocationLists
    let lists = blocks.compactMap { CertificateFacts(revocationList: $0) }
    guard lists.count == blocks.count else { throw .init("a revocation list in \(path) is damaged", "copy it again") }
    let newest = Self.latest(lists)
    guard let facts = newest.first else {
      throw .init("\(path) holds no revocation list", "it needs a block -----BEGIN X509 CRL-----")
    }
    return Credential(facts: facts, pem: blocks.map(\.text).joined(), parts: newest)
  }

  /// The subjects of the self-signed certificates in a file; none if it cannot be read.
  func roots(in path: String) -> [UInt] {
    let all = try? certificates(in: PEMFile(path: path, limit: Self.maximumTrustByteCount), path: path)
    return (all ?? []).filter(\.facts.isSelfSigned).map(\.facts.issuerHash)
  }

  func facts(in bytes: [UInt8]) -> [CertificateFacts] {
    ((try? certificates(in: PEMFile(bytes, path: ""), path: "")) ?? []).map(\.facts)
  }

  private func certificates(in file: PEMFile, path: String) throws(CertificateFault) -> [Parsed] {
    var all: [Parsed] = []
    var seen: Set<String> = []
    for block in file.certificates {
      guard let parsed = parse(block) else { throw .init("a certificate in \(path) is damaged", "copy it again") }
      if seen.insert(parsed.text).inserted { all.append(parsed) }
    }
    return all
  }

  private func parse(_ block: PEMBlock) -> Parsed? {
    let tail = block.der.suffix(8)
    if let known = authorities[tail], known.der == block.der { return known.parsed }
    guard let certificate = block.decoded(by: { ASN1_item_d2i_ex(nil, $0, $1, X509_it(), library, nil) }) else {
      return nil
    }
    defer {
      X509_free(certificate)
      ERR_clear_error()
    }
    guard let facts = CertificateFacts(certificate: certificate) else { return nil }
    let parsed = (facts, block.text)
    if facts.isAuthority, authorities.count < Self.maximumRemembered { authorities[tail] = (block.der, parsed) }
    return parsed
  }

  private static func latest(_ all: [CertificateFacts]) -> [CertificateFacts] {
    var seen: Set<UInt> = []
    let distinct = all.sorted { $0.notAfter > $1.notAfter }.filter {
      seen.insert($0.subjectHash ?? $0.issuerHash).inserted
    }
    return distinct.reversed()
  }

  private static func issues(_ one: Parsed, in all: [Parsed]) -> Bool {
    all.contains { $0.facts.issuerHash == one.facts.subjectHash && !$0.facts.isSelfSigned }
  }

  /// The leaf and its issuers in order. Roots and unrelated certificates are left out, since no client needs them.
  private static func chain(from leaf: Parsed, in all: [Parsed]) -> [Parsed] {
    var chain = [leaf]
    var rest = all.filter { !$0.facts.isSelfSigned && $0.text != leaf.text }
    while let next = rest.firstIndex(where: { one in chain.contains { $0.facts.issuerHash == one.facts.subjectHash } })
    {
      chain.append(rest.remove(at: next))
    }
    return chain
  }

  /// Never returns an empty list.
  private static func keys(beside source: CertificateSource) throws(CertificateFault) -> [(
    block: PEMBlock, path: String
  )] {
    var keys: [(block: PEMBlock, path: String)] = []
    var fault: CertificateFault?
    for path in source.keyPaths {
      do {
        let file = try PEMFile(path: path)
        if file.certificates.isEmpty || path.lowercased().hasSuffix(".key") { keys += file.keys.map { ($0, path) } }
      } catch { fault = fault ?? error }
    }
    guard keys.isEmpty else { return keys }
    throw fault
      ?? .init("\(source.path) has no key", "append the key, or put it into \(CertificateSource.stem(source.path)).key")
  }
}
