// A listener's `tls` as the workers read it.

internal import Control
internal import HTTP1
internal import Primitives
internal import Routing
internal import TLS
internal import Templates

struct TLSRecord {
  private let secure: Unmanaged<SecureListener>
  /// The place that requests on plain ports are sent to; nil: they are served.
  let redirect: TemplateParts?
  /// The whole line; empty without `hsts`.
  let hsts: Text
  let hstsName: UnsafeBufferPointer<Text>
  let asksForCertificates: Bool
  /// Of every client, whatever its host is.
  let requiresCertificates: Bool
  let hasClientNames: Bool
  let answersChallenges: Bool
  /// Routes answer the health path of sites, and all below it. Empty without sites.
  let healthPath: Text

  var listener: SecureListener { secure.takeUnretainedValue() }

  init?(_ listener: ListenerConfiguration, _ memory: RecordMemory) {
    guard let tls = listener.tls, let secure = SecureListener(listener) else { return nil }
    self.secure = memory.object(secure)
    let port = tls.ports.first { port in listener.bind.contains { $0.port == port } } ?? 443
    let target = try? memory.template("https://{host}\(port == 443 ? "" : ":\(port)"){uri}", for: .url)
    redirect = tls.redirects ? target.map(memory.keep) : nil
    hsts =
      tls.hsts.map { memory.text("Strict-Transport-Security: max-age=\($0.nanoseconds / 1_000_000_000)\r\n") } ?? .empty
    hstsName = memory.keep([Text("strict-transport-security")])
    asksForCertificates = tls.clients != nil
    hasClientNames = tls.clients?.names != nil
    requiresCertificates = tls.clients?.isRequired == true && tls.clients?.names == nil
    answersChallenges = tls.acme != nil
    let hasSites = listener.routes.contains { $0.name == DNSConfiguration.healthRoute }
    healthPath = hasSites ? memory.text(DNSConfiguration.healthPath) : .empty
  }
}
