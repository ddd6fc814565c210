// Warnings about files that lie among a listener's certificates and are not served.

extension CertificateStock {
  /// Leaves out files that have another use, and copies and predecessors of served certificates.
  func unserved(at place: CertificatePlace, beside rivals: CertificateRivals, now: Int64) -> [CertificateFault] {
    guard let shelf = shelves[place] else { return [] }
    let entries = shelf.entries.filter { $1.unserved != nil && shelf.gaps[$0] == nil }
    if entries.isEmpty { return [] }
    let keys = Set(shelves.values.flatMap { $0.entries.values.flatMap(\.source.keyPaths) })
    let named = Set(uses.filter { $0.place != place }.map(\.path))
    return entries.sorted { $0.key < $1.key }.compactMap { path, entry in
      guard let file = entry.unserved, !keys.contains(path), !named.contains(path) else { return nil }
      let isExpected =
        switch file.content {
        case .certificate(let facts):
          rivals.makeRedundant(facts) || entry.source.exclusion == .besideFullChain && facts.notAfter <= now
        case .folder: named.contains { $0.hasPrefix(path + "/") }
        case .key, .unknown: false
        }
      return isExpected ? nil : file.fault.unserved
    }
  }
}
