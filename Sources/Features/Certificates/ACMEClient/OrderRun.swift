// One order by RFC 8555: account, order, challenge, signing request, download. The balancers answer every http-01 token by
// themselves, so only a dns-01 challenge needs preparation.

internal import ACME
internal import Kernel
internal import Primitives
internal import WebAPI

final class OrderRun {
  /// The fields of accounts, orders, authorizations and challenges that are used here.
  private struct Resource: Decodable {
    var status, type, url, token, finalize, certificate: String?
    var contact, authorizations: [String]?
    var challenges: [Resource]?
    var error: Problem?
  }

  /// A request is sent at most so often while the authority refuses its nonce.
  private static let mostNonces = 10
  private static let mostOrders = 4
  /// A request within an order is sent at most so often while the authority is busy. Then the order fails.
  private static let mostTries = 6
  /// A slow authority gets this time before the next order.
  private static let pauseAfterTimeout: Seconds = 300

  private let order: ACMEJob.Order
  private let directory: Directory
  private let key: AccountKey
  private let dns: ChallengeRun?
  /// Polling ends early enough to report the cause before the agent kills the child.
  private var deadline = Clock.monotonic + .seconds(ACMEProgram.longestSeconds - 90)
  private var account: String?
  private var nonce: String?

  init(_ order: ACMEJob.Order, at directory: Directory, dns: ChallengeRun?) {
    self.dns = dns
    self.order = order
    self.directory = directory
    key = AccountKey(seed: order.seed)
  }

  /// Returns the chain as PEM text.
  func run() throws(OrderFailure) -> String {
    do { try signIn() } catch { throw OrderFailure(error.cause, isCounted: false, retryAfter: error.retryAfter) }
    for _ in 0..<Self.mostOrders {
      if let chain = try placeAndFinish() { return chain }
    }
    throw OrderFailure(
      "other sites with the same ACME account completed the order first, \(Self.mostOrders) times in a row",
      isCounted: false)
  }

  /// All sites share the account, and an authority may give them one pending order. Nil if another site has finished it.
  private func placeAndFinish() throws(OrderFailure) -> String? {
    let answer = try place()
    let placed: Resource = try answer.value("the order")
    let url = try present(answer.headers["location"], "the order's URL")
    for authorization in placed.authorizations ?? [] { try authorize(authorization) }
    guard try wait(for: "the order", at: url, toBe: "ready", "valid").status == "ready" else { return nil }
    let finished = try postWithRetries(
      present(placed.finalize, "a URL for the signing request"), #"{"csr":"\#(order.request)"}"#)
    if finished.problem?.kind == "orderNotReady" { return nil }
    try finished.require("order finalization")
    let done = try wait(for: "the order", at: url, toBe: "valid")
    // The authority has issued a certificate, which counts against its limits whatever fails now.
    do throws(OrderFailure) {
      let download: WebResponse = try read(present(done.certificate, "the certificate's URL"))
      try download.require("the certificate")
      return download.text
    } catch { throw OrderFailure(error.cause, retryAfter: error.retryAfter) }
  }

  /// The authority returns the existing account for a known key, so no node has to keep its URL.
  private func signIn() throws(OrderFailure) {
    let contact = "mailto:\(order.contact)"
    let answer = try findAccount(contact: contact)
    try answer.require("the account", refusal: order.binding == nil ? "ask the CA why" : "check acme.eab")
    let known: Resource = try answer.value("the account")
    let url = try present(answer.headers["location"], "the account's URL")
    account = url
    // An outdated contact is no reason to go without a certificate.
    if let before = known.contact, before != [contact] { _ = try? post(url, #"{"contact":[\#(contact.asJSON)]}"#) }
  }

  private func findAccount(contact: String) throws(OrderFailure) -> WebResponse {
    let url = directory.urls.newAccount
    let terms = #""termsOfServiceAgreed":true,"contact":[\#(contact.asJSON)]"#
    if order.binding == nil, order.bindingFault == nil { return try post(url, "{\(terms)}") }
    // Some authorities accept a binding only once.
    let known = try post(url, #"{"onlyReturnExisting":true}"#)
    if known.status == 200 { return known }
    guard let binding = order.binding else {
      throw OrderFailure(order.bindingFault ?? "", retryAfter: known.retryAfterSeconds)
    }
    return try post(url, #"{\#(terms),"externalAccountBinding":\#(key.proof(of: binding, url: url))}"#)
  }

  private func place() throws(OrderFailure) -> WebResponse {
    let names = #""identifiers":[{"type":"dns","value":\#(order.name.asJSON)}]"#
    if let replaces = order.replaces, directory.urls.renewalInfo != nil {
      let answer = try post(directory.urls.newOrder, #"{\#(names),"replaces":"\#(replaces)"}"#)
      // The certificate may be replaced already, or belong to the account of an earlier cluster key.
      guard (400..<500).contains(answer.status), answer.status != 429 else { return answer }
    }
    return try post(directory.urls.newOrder, "{\(names)}")
  }

  private func authorize(_ url: String) throws(OrderFailure) {
    var pending = try pendingChallenge(at: url)
    if let dns, let challenge = pending {
      let (token, start) = (try present(challenge.token, "the challenge's token"), Clock.monotonic)
      // Another site may pass the same challenge meanwhile, and remove the record.
      try dns.publish("\(token).\(key.thumbprint)", isProbe: false) {
        do { return try pendingChallenge(at: url) != nil } catch { return true }
      }
      deadline = deadline + (Clock.monotonic - start)
      pending = try pendingChallenge(at: url)
    }
    if let pending {
      let answer = try postWithRetries(present(pending.url, "the challenge's URL"), "{}")
      if answer.status >= 300, try pendingChallenge(at: url) != nil { try answer.require("the challenge") }
    }
    _ = try wait(for: "the challenge", at: url, toBe: "valid")
  }

  /// Nil if the authority has been asked already.
  private func pendingChallenge(at url: String) throws(OrderFailure) -> Resource? {
    let authorization: Resource = try read(url).value("the authorization")
    guard authorization.status == "pending" else { return nil }
    let (type, title) = dns == nil ? ("http-01", "an http-01 challenge") : ("dns-01", "a dns-01 challenge")
    let challenge = try present(authorization.challenges?.first { $0.type == type }, title)
    return challenge.status == "pending" ? challenge : nil
  }

  private func wait(for subject: String, at url: String, toBe wanted: String...) throws(OrderFailure) -> Resource {
    var backOff = BackOff(from: .milliseconds(500), to: .seconds(8))
    while true {
      let answer = try read(url)
      let resource: Resource = try answer.value(subject)
      let status = resource.status ?? "unknown"
      if wanted.contains(status) { return resource }
      // An authority that repeats a failed validation reports the error meanwhile (RFC 8555, section 8.2).
      let problem: Problem? = resource.error ?? resource.challenges?.compactMap(\.error).first
      let cause: String? = problem?.words(
        refusal: dns == nil ? nil : "raise acme.dns.delay, or set a public acme.dns.resolver")
      guard ["pending", "ready", "processing"].contains(status) else {
        throw OrderFailure("the ACME server reports \(subject) as \(status): \(cause ?? "no reason given")")
      }
      // Here Retry-After is only an estimate. Some authorities name a day, and finish within seconds.
      let pause = backOff.next()
      guard sleep(pause, retryAfter: answer.retryAfterSeconds) || sleep(pause, retryAfter: nil) else {
        throw OrderFailure(
          "timed out waiting for the ACME server: \(subject) is still \(status)" + (cause.map { ": \($0)" } ?? ""),
          isCounted: cause != nil, retryAfter: Self.pauseAfterTimeout)
      }
    }
  }

  /// False, at once, where the wait would pass the deadline.
  private func sleep(_ least: TimeSpan, retryAfter: Seconds?) -> Bool {
    let span = max(least, .seconds(min(ACMEProgram.longestSeconds, retryAfter ?? 0)))
    guard Clock.monotonic + span < deadline else { return false }
    Threads.sleep(span)
    return true
  }

  /// POST-as-GET.
  private func read(_ url: String) throws(OrderFailure) -> WebResponse { try postWithRetries(url, "") }

  /// A passing error must not cost the whole order. A request with a payload is repeated only if the authority turned it away.
  private func postWithRetries(_ url: String, _ payload: String) throws(OrderFailure) -> WebResponse {
    var backOff = BackOff(from: .seconds(1), to: .seconds(16))
    for _ in 1..<Self.mostTries {
      do throws(OrderFailure) {
        let answer = try post(url, payload)
        let mayPass = answer.status == 429 || answer.status == 503 || (payload.isEmpty && answer.status >= 500)
        guard mayPass, sleep(backOff.next(), retryAfter: answer.retryAfterSeconds) else { return answer }
      } catch {
        guard payload.isEmpty, sleep(backOff.next(), retryAfter: error.retryAfter) else { throw error }
      }
    }
    return try post(url, payload)
  }

  private func post(_ url: String, _ payload: String) throws(OrderFailure) -> WebResponse {
    for _ in 0..<Self.mostNonces {
      let fresh = if let kept = nonce.take() { kept } else { try directory.nonce() }
      let answer = try directory.request(url, body: key.sign(payload, url: url, nonce: fresh, account: account))
      nonce = answer.headers["replay-nonce"]
      if answer.problem?.kind != "badNonce" { return answer }
    }
    throw OrderFailure("the ACME server has refused \(Self.mostNonces) of its own nonces in a row")
  }

  private func present<Value>(_ value: Value?, _ subject: String) throws(OrderFailure) -> Value {
    guard let value else { throw OrderFailure("the ACME server's response lacks \(subject)") }
    return value
  }
}
