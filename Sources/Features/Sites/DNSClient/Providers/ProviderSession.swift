// The calls of one process to a provider's API: its credentials, time limits and spacing.

package import Control
internal import Kernel
internal import Primitives
package import WebAPI

/// A provider with the secret from its file.
package struct ProviderAccess: Codable, Sendable {
  var provider: DNSProvider
  package var token: String?
  package var keys: AWSCredentials?

  /// `section` is the place of the provider's keys, such as `dns.update`.
  package init(_ provider: DNSProvider, section: String) throws(WebError) {
    self.provider = provider
    guard let path = provider.secretFile else { return }
    switch provider.kind {
    case .route53: keys = try AWSCredentials.read(path, setting: "\(section).credentials")
    case .cloudflare: token = try SecretFile.token(at: path, setting: "\(section).token")
    }
  }
}

final class ProviderSession {
  /// A longer listing is an error.
  static let mostPages = 100
  private static let timeout = TimeSpan.seconds(10)

  private let client: WebClient
  private var access: ProviderAccess
  private var nextCall = Clock.monotonic
  private(set) var calls = 0

  init(_ access: ProviderAccess) throws(WebError) {
    self.access = access
    client = try WebClient()
  }

  var secrets: [String] { (access.keys?.secrets ?? []) + [access.token ?? ""] }

  func send(_ method: String, _ path: String, _ query: [String: String], body: String) throws -> WebResponse {
    let (provider, isAWS) = (access.provider, access.provider.kind == .route53)
    let base = provider.endpoint ?? (isAWS ? "https://route53.amazonaws.com" : "https://api.cloudflare.com")
    var request = WebRequest(method, base + path + (query.isEmpty ? "" : "?" + WebRequest.query(query)), body: body)
    if !body.isEmpty { request.headers["Content-Type"] = isAWS ? "application/xml" : "application/json" }
    request.headers["Authorization"] = access.token.map { "Bearer \($0)" }
    if isAWS { Threads.sleep(max(.zero, nextCall - Clock.monotonic)) }
    nextCall = Clock.monotonic + .milliseconds(250)
    let deadline = Clock.monotonic + Self.timeout
    do {
      if isAWS {
        let keys =
          try access.keys ?? AWSCredentials.ofInstanceRole(client, metadata: provider.metadata, until: deadline)
        access.keys = keys
        request = request.signed(by: keys, region: Route53.signingRegion(of: base), service: "route53")
      }
      calls += 1
      return try client.send(request, until: deadline)
    } catch { throw ProviderError(.unavailable, "cannot call \(base): \(error)") }
  }
}
