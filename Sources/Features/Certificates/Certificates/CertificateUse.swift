// The paths that a configuration names for TLS, each with its purpose.

internal import APIModel
package import Control

/// A path together with the way in which it is read.
struct CertificatePlace: Hashable, Sendable {
  enum Kind: Sendable {
    /// A folder or a file with certificates for a listener.
    case served
    /// The file of one ACME name, which may not exist yet.
    case ordered
    /// A certificate that the balancer shows to servers.
    case shown
    case authorities, revocations
  }

  var path: String
  var kind: Kind
}

package struct CertificateUse: Hashable, Sendable {
  var purpose: APICertificate.Use
  /// The name of the listener or the pool.
  var owner: String
  var place: CertificatePlace
  /// The paths before and after this one in its list.
  var neighbours: [String] = []
  var orderedName: String?

  package var path: String { place.path }
  var isOfPool: Bool { purpose == .serverAuthorities || purpose == .serverCertificate }
  var subject: String { "\(isOfPool ? "pool" : "listener") \(owner)" }

  /// In the order of the file. Without `stateDirectory`, certificates by ACME are left out.
  package static func all(
    _ listeners: [ListenerConfiguration], _ pools: [PoolConfiguration], stateDirectory: String?
  ) -> [CertificateUse] {
    var uses: [CertificateUse] = []
    var seen: Set<CertificateUse> = []
    func add(_ purpose: APICertificate.Use, _ owner: String, _ path: String?, _ kind: CertificatePlace.Kind) {
      guard let path else { return }
      let use = CertificateUse(purpose: purpose, owner: owner, place: .init(path: path, kind: kind))
      if seen.insert(use).inserted { uses.append(use) }
    }
    for listener in listeners {
      uses += certificates(of: listener, stateDirectory: stateDirectory)
      add(.clientAuthorities, listener.name, listener.tls?.clients?.authorities, .authorities)
      add(.clientRevocations, listener.name, listener.tls?.clients?.revocations, .revocations)
    }
    for pool in pools {
      for case let tls? in pool.servers.map(\.tls) + [pool.discovery?.tls, pool.labelled?.tls] {
        add(.serverCertificate, pool.name, tls.certificate, .shown)
        add(.serverAuthorities, pool.name, tls.authorities, .authorities)
      }
    }
    return uses
  }

  private static func certificates(of listener: ListenerConfiguration, stateDirectory: String?) -> [CertificateUse] {
    guard let tls = listener.tls else { return [] }
    let paths = tls.paths
    var uses = paths.enumerated().map { index, path in
      CertificateUse(
        purpose: .listener, owner: listener.name, place: .init(path: path, kind: .served),
        neighbours: [index + 1, index - 1].filter(paths.indices.contains).map { paths[$0] })
    }
    guard let names = tls.acme?.names, let stateDirectory else { return uses }
    let ordered = names.map { name in
      let place = CertificatePlace(path: "\(stateDirectory)/acme/certificates/\(name).pem", kind: .ordered)
      return CertificateUse(purpose: .listener, owner: listener.name, place: place, orderedName: name)
    }
    uses.insert(contentsOf: ordered, at: tls.acmePosition)
    return uses
  }
}
