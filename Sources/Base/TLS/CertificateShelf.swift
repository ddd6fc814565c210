// The certificates of one listener by name, as text. Parsing costs a millisecond each, so it waits for the first handshake.

package import Control

package struct CertificateShelf: Sendable {
  package struct Entry: Sendable {
    package let certificate: ServedCertificate
    /// A replacement gets another one.
    let serial = UInt64.random(in: 0 ... .max)
  }

  /// A handshake tries at most this many certificates.
  private static let largestChoiceCount = 8

  private var entries: [String: Entry] = [:]
  private var identifiersByName: [String: [String]] = [:]
  private var first: String?
  private(set) var ticketKeys: [[UInt8]] = []
  private(set) var thumbprint: String?
  /// See `TLSUpdate.Listener.securedNames`.
  private(set) var securedNames: Set<String>?

  package init() {}

  var hasHadCertificate: Bool { !entries.isEmpty || securedNames != nil }

  func lists(_ name: String) -> Bool { identifiersByName[name] != nil }

  package mutating func apply(_ change: TLSUpdate.Listener) {
    for identifier in change.removed { remove(identifier) }
    for certificate in change.added {
      remove(certificate.identifier)
      entries[certificate.identifier] = Entry(certificate: certificate)
      for name in certificate.names { identifiersByName[name, default: []].append(certificate.identifier) }
    }
    first = entries.keys.min()
    if let keys = change.ticketKeys { ticketKeys = keys.filter { $0.count == TLSUpdate.Listener.ticketKeyByteCount } }
    thumbprint = change.thumbprint ?? thumbprint
    if let names = change.securedNames { securedNames = Set(names) }
  }

  private mutating func remove(_ identifier: String) {
    for name in entries.removeValue(forKey: identifier)?.certificate.names ?? [] {
      identifiersByName[name]?.removeAll { $0 == identifier }
      if identifiersByName[name]?.isEmpty == true { identifiersByName[name] = nil }
    }
  }

  /// The certificates for a name, the best first: valid ones, then the exact name, then keys other than RSA, then the later expiry.
  package func covering(_ name: String, unixTime: Int64) -> [Entry] {
    // A search by characters would cost each handshake more than a thousand instructions.
    let (first, dot): (UInt8?, UInt8) = (name.utf8.first, UInt8(ascii: "."))
    let parent: Substring = Substring(name.utf8.drop { $0 != dot })
    let wildcards: [Entry] = first == dot || first == UInt8(ascii: "*") ? [] : named("*" + parent)
    return Self.choices(named(name) + wildcards, unixTime: unixTime)
  }

  /// For clients that name nothing that is here: the first certificate, and others with the same names.
  package func fallback(unixTime: Int64) -> [Entry] {
    guard let entry = first.flatMap({ entries[$0] }) else { return [] }
    guard let name = entry.certificate.names.first else { return [entry] }
    return Self.choices(named(name).filter { $0.certificate.names == entry.certificate.names }, unixTime: unixTime)
  }

  private static func choices(_ all: [Entry], unixTime: Int64) -> [Entry] {
    if all.count <= 1 { return all }
    let valid = all.filter { $0.certificate.notAfter >= unixTime }
    return Array((valid + all.filter { $0.certificate.notAfter < unixTime }).prefix(largestChoiceCount))
  }

  private func named(_ name: String) -> [Entry] {
    (identifiersByName[name] ?? []).compactMap { entries[$0] }.sorted {
      let (one, other) = ($0.certificate, $1.certificate)
      if one.isRSA != other.isRSA { return other.isRSA }
      return (other.notAfter, one.identifier) < (one.notAfter, other.identifier)
    }
  }
}
