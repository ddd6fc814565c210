// The secrets that a rotation of the cluster's key leaves as they are. A removed member may still have each of them.

internal import Apply
internal import Control
internal import Primitives
package import Settings

package enum KeptSecrets {
  /// One line for each kind, with the way to replace it. `bytes` are those that the configuration was parsed from.
  package static func lines(of configuration: Configuration, bytes: [UInt8], file: String) -> [String] {
    var kept: [String] = [
      "\(Bundle.privateKeyName), which signs configurations (replace it by hand if a member is out of your control)"
    ]
    kept += configuration.secretSettings(in: bytes).map { "\($0) (replace it, and run afloat apply)" }
    if let authority = configuration.api.authority {
      kept.append("the API's certificate authority in \(authority.path) (replace it, and update the API's clients)")
    }
    if case let files = configuration.namedFiles(in: bytes, file: file).certificates.sorted(), !files.isEmpty {
      kept.append("the private keys of the certificates in \(files.shortList) (replace and revoke the certificates)")
    }
    if configuration.listenersAndAPI.contains(where: { $0.tls?.acme != nil }) {
      kept.append("the private keys of ACME certificates (they change with the next renewal)")
    }
    kept += configuration.services.filter(\.hasCopies).map {
      "the users' passwords in the data of service \($0.name) (change them in the database)"
    }
    return kept.map { "not replaced: \($0)" }
  }
}
