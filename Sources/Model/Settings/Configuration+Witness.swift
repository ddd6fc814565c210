// A witness serves no client, so `afloat apply` withholds most secrets from it. It runs the shared file without the parts that need them.

internal import APIModel
internal import Alerts
internal import Control
package import Primitives

extension Configuration {
  package var hasWitness: Bool { cluster?.members.contains { $0.role == .witness } ?? false }

  package func isWitness(_ node: NodeName?) -> Bool { cluster?.members.first { $0.name == node }?.role == .witness }

  /// The files that a witness needs, even if they are secret. It votes, sends alerts, checks servers, and talks to its site's members.
  package func filesOfWitness(file: String) -> NamedFiles {
    let hasPools = cluster?.spansSites != true
    let keys = (cluster?.keyFiles ?? []) + (hasPools ? siteKeyFiles : [])
    var paths = Set(keys.map { LoadedConfiguration.resolve($0.path, besides: file) } + alerts.flatMap(\.files))
    let ofTLS = tlsPositions.filter { hasPools && $0.value.keys.contains { $0 != .listener } }
    paths.formUnion(Array(ofTLS.keys) + checkScripts.map(\.path) + passwordsOfWitness)
    let certificates = Set(ofTLS.filter { $0.value[.serverCertificate] != nil }.keys)
    return NamedFiles(paths: paths, certificates: certificates, secrets: [], generated: [])
  }

  /// The password files of the pools' checks. A witness needs none for `requires`, since it holds no VIP.
  private var passwordsOfWitness: [String] {
    cluster?.spansSites == true ? [] : pools.flatMap { $0.check.login?.passwords ?? [] }.map(\.path)
  }

  /// On a witness, closes the ports of the API and of each listener whose secrets are absent. Other nodes stay as they are.
  /// - Parameter isPresent: true for a file, and for a directory with files.
  package mutating func omitAbsentSecrets(ifWitness node: NodeName?, file: String, isPresent: (String) -> Bool) {
    guard isWitness(node) else { return }
    func hasAll(_ files: [KeyFile]) -> Bool {
      files.allSatisfy { isPresent(LoadedConfiguration.resolve($0.path, besides: file)) }
    }
    // A witness gets the files of authorities, so a path that has one proves no private key.
    let ofAuthorities = tlsPositions.filter { $0.value.keys.contains { $0 != .listener && $0 != .serverCertificate } }
      .keys
    func isSecretPresent(_ path: String) -> Bool {
      isPresent(path) && !ofAuthorities.contains { $0 == path || $0.hasPrefix(path + "/") }
    }
    // A witness never writes DNS records.
    needsUpdateSecret = false
    if cluster?.spansSites == true, !hasAll(siteKeyFiles) { siteKeyFiles = [] }
    if !hasAll(api.token + api.readToken + [api.authority].compactMap(\.self))
      || api.tls?.paths.allSatisfy(isSecretPresent) == false
    {
      (api.listen, api.token, api.readToken, api.tls, api.authority) = ([], [], [], nil, nil)
    }
    // The listener stays, because drains and switches that start here need its routes.
    for index in listeners.indices where !listeners[index].secretFiles.allSatisfy(isSecretPresent) {
      (listeners[index].bind, listeners[index].proxySenders, listeners[index].tls) = ([], [], nil)
    }
    passwordPositions = passwordPositions.filter { isPresent($0.key) }
    let needed: [String] = passwordsOfWitness
    checkPasswordPositions = checkPasswordPositions.filter { needed.contains($0.key) || isPresent($0.key) }
  }
}

extension ListenerConfiguration {
  fileprivate var secretFiles: [String] {
    let ofACME = [tls?.acme?.binding?.keyFile, tls?.acme?.dns?.provider.keyFile].compactMap(\.self)
    return (tls?.paths ?? []) + ofACME + routes.compactMap(\.auth?.passwords?.path)
  }
}
