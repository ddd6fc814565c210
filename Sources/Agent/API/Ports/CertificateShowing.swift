// The port to the certificates that this node uses.

package import APIModel
internal import Control

package protocol CertificateShowing: Sendable {
  var view: CertificateView { get }
  /// The rows of `view` with the state of their renewals.
  var rows: [APICertificate] { get }
}
