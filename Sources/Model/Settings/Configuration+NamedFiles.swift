// The files that a configuration names, for `afloat apply`.

internal import APIModel
internal import Alerts
internal import Control

extension Configuration {
  package struct NamedFiles: Sendable {
    /// Every value that may be the path of a file or a directory, resolved against the configuration's directory.
    package var paths: Set<String>
    /// Files of certificates, whose keys may lie beside them without being named.
    package var certificates: Set<String>
    /// Keys and tokens, which a rollback never brings back.
    package var secrets: Set<String>
    /// Those secrets for which any random value will do.
    package var generated: Set<String>
  }

  /// `bytes` are those that this configuration was parsed from.
  package func namedFiles(in bytes: [UInt8], file: String) -> NamedFiles {
    func resolved(_ path: String) -> String { LoadedConfiguration.resolve(path, besides: file) }
    var (paths, secrets) = (Set(errorPagePositions.keys), Set<String>())
    func walk(_ value: YAMLValue) {
      switch value.content {
      case .scalar(let text, _) where text.hasPrefix("file:"): secrets.insert(resolved(String(text.dropFirst(5))))
      case .scalar(let text, _): if text.hasPrefix("/") { paths.insert(text) }
      case .sequence(let items): items.forEach(walk)
      // A required file is a flag of one node, `to` names a log, and `listen` a socket.
      case .mapping(let pairs):
        for pair in pairs where !["file", "to", "listen"].contains(pair.key) || !pair.value.pairs.isEmpty {
          walk(pair.value)
        }
      case .empty: break
      }
    }
    if let text = try? FileText.decode(bytes), let root = Document.parse(text).root { walk(root) }
    let generated = Set((api.token + api.readToken + [api.authority].compactMap(\.self)).map { resolved($0.path) })
    let authorities = listeners.compactMap { $0.tls?.acme?.authorities } + alerts.compactMap(\.authoritiesFile)
    secrets.subtract(addressListPositions.keys)
    secrets.formUnion(generated)
    paths.formUnion(secrets.union(addressListPositions.keys).union(tlsPositions.keys).union(authorities))
    let certificates = tlsPositions.filter { $0.value[.listener] != nil || $0.value[.serverCertificate] != nil }
    return NamedFiles(paths: paths, certificates: Set(certificates.keys), secrets: secrets, generated: generated)
  }
}
