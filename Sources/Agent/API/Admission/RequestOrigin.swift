// Keeps foreign web pages away. The API uses no cookie and sends no CORS header, so such a page has no token and reads no answer.
// These checks also cover a page whose name is turned to a loopback address (DNS rebinding).

package import AgentKit
internal import Primitives

package struct RequestOrigin: Sendable {
  private let host: String?
  private let origin: String?
  private let fetchSite: String?

  /// The values of Host, Origin and Sec-Fetch-Site.
  package init(host: String?, origin: String? = nil, fetchSite: String? = nil) {
    self.host = host?.lowercased()
    self.origin = origin?.lowercased()
    self.fetchSite = fetchSite
  }

  package func refusal(isSecure: Bool, isOrder: Bool) -> Refusal? {
    // With TLS the browser holds the name against the certificate.
    if !isSecure, !namesLoopback {
      return Refusal(
        .forbidden,
        "without TLS, the Host header must be localhost or a loopback address (set api.tls to allow others)")
    }
    return isOrder && isForeign ? Refusal(.forbidden, "cross-origin commands are refused") : nil
  }

  /// Browsers always send a Host.
  private var namesLoopback: Bool {
    guard let host else { return true }
    let name = host.hasPrefix("[") ? host.dropFirst().prefix { $0 != "]" } : host.prefix { $0 != ":" }
    return name == "localhost" || IPAddress(name)?.isLoopback == true
  }

  private var isForeign: Bool {
    if let fetchSite { return fetchSite != "same-origin" && fetchSite != "none" }
    guard let origin else { return false }
    return !["http://", "https://"].contains { origin == $0 + (host ?? "") }
  }
}
