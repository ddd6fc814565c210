// An authority's directory, and the requests that need no account: nonces and renewal windows.

internal import ACME
internal import APIModel
internal import Control
internal import FoundationEssentials
internal import Kernel
internal import Primitives
internal import WebAPI

/// An error document (RFC 8555, section 6.7).
struct Problem: Decodable {
  var type: String?
  var detail: String?

  var kind: String { type?.split(separator: ":").last.map(String.init) ?? "error" }

  /// `refusal` is the remedy for a proof that was not accepted.
  func words(refusal: String? = nil) -> String {
    let remedy =
      switch kind {
      case "dns": " (check the name's records in public DNS)"
      case "connection": " (the CA must reach port 80 at every address of the name; check DNS and firewalls)"
      case "unauthorized", "incorrectResponse": " (\(refusal ?? "check that public DNS points to this balancer"))"
      case "caa": " (allow this CA in the name's CAA record)"
      case "invalidContact", "unsupportedContact": " (correct acme.contact)"
      case "rejectedIdentifier": " (remove the name from acme.names)"
      case "externalAccountRequired": " (set acme.eab to the key identifier and HMAC key from this CA)"
      default: ""
      }
    // Authorities end a long text with the link to its explanation.
    let text = detail ?? "no detail"
    return "\(kind): \(text.count > 350 ? "\(text.prefix(205)) ... \(text.suffix(140))" : text)\(remedy)"
  }
}

extension WebResponse {
  var problem: Problem? { status < 400 ? nil : try? JSONDecoder().decode(Problem.self, from: Data(body)) }

  /// Throws unless the status is 2xx. `subject` names the request. A busy or broken authority counts no attempt.
  func require(_ subject: String, refusal: String? = nil) throws(OrderFailure) {
    if isSuccess { return }
    throw OrderFailure(
      "the ACME server refused the request for \(subject): \(problem?.words(refusal: refusal) ?? "status \(status)")",
      isCounted: status != 429 && status < 500, retryAfter: retryAfterSeconds)
  }

  func value<Value: Decodable>(_ subject: String) throws(OrderFailure) -> Value {
    try require(subject)
    guard let value = try? JSONDecoder().decode(Value.self, from: Data(body)) else {
      throw OrderFailure("the response for \(subject) is not valid ACME (check acme.directory)")
    }
    return value
  }
}

struct Directory {
  struct URLs: Decodable {
    var newNonce = ""
    var newAccount = ""
    var newOrder = ""
    var renewalInfo: String?
  }

  private struct RenewalInfo: Decodable {
    struct Window: Decodable { var start, end: String }
    var suggestedWindow: Window
  }

  private static let timeout = TimeSpan.seconds(30)

  private let client: WebClient
  private(set) var urls = URLs()

  init(_ authority: ACMEJob.Authority) throws(OrderFailure) {
    client = try .forACME(trusting: authority.trusted)
    do { urls = try request(authority.directory).value("the directory \(authority.directory)") } catch {
      throw OrderFailure(error.cause, isCounted: false, retryAfter: error.retryAfter)
    }
  }

  func request(_ url: String, body: String = "") throws(OrderFailure) -> WebResponse {
    var request = WebRequest(body.isEmpty ? "GET" : "POST", url, body: body)
    if !body.isEmpty { request.headers["Content-Type"] = "application/jose+json" }
    request.needsTLS = true
    do { return try client.send(request, until: Clock.monotonic + Self.timeout) } catch {
      let remedy =
        error.kind == .untrusted
        ? "install ca-certificates, or for a private CA, set `acme.ca` to its certificate file"
        : "check acme.directory and this node's access to it"
      throw OrderFailure("cannot reach \(url): \(error.detail) (\(remedy))", isCounted: false)
    }
  }

  func nonce() throws(OrderFailure) -> String {
    let answer = try request(urls.newNonce)
    try answer.require("a nonce")
    guard let nonce = answer.headers["replay-nonce"] else {
      throw OrderFailure("the ACME server returned no nonce (check acme.directory)")
    }
    return nonce
  }

  func window(of certificate: String) throws(OrderFailure) -> ACMEJob.Result {
    guard let base = urls.renewalInfo else { return .window(nil, retryAfter: nil) }
    let answer = try request(base + (base.hasSuffix("/") ? "" : "/") + certificate)
    let info: RenewalInfo = try answer.value("the renewal window")
    guard let start = Self.time(info.suggestedWindow.start), let end = Self.time(info.suggestedWindow.end), start < end
    else {
      throw OrderFailure("the ACME server returned an invalid renewal window")
    }
    return .window(start...end, retryAfter: answer.retryAfterSeconds)
  }

  /// Reads RFC 3339, which allows an offset such as `+02:00` in place of `Z`.
  private static func time(_ text: String) -> Seconds? {
    // The way through `APITime` refuses years that it cannot hold.
    guard let date = try? Date(text.uppercased(), strategy: .iso8601) else { return nil }
    return APITime(date.formatted(.iso8601)).map { $0.unixNanoseconds / 1_000_000_000 }
  }
}
