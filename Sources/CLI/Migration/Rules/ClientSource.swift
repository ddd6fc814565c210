// `http-request set-src` as a listener's `forwarded.client`, where that lets no further client choose its address.

import Primitives

struct ClientSource {
  /// The reason why a rule cannot become `forwarded.client`, with its remedy.
  struct Obstacle: Error {
    let advice: String

    init(_ text: String) { advice = "This rule is left out, because " + text }
  }

  private static let secondAdvice =
    "This rule is left out, because a listener takes the client's address from only one header. "
    + "Join rules for the same header into one, or give these proxies a frontend of their own, and import again."

  let line: Directive
  private let header: String
  /// Empty if the rule applies to every peer.
  private var proxies: [Criterion.Value] = []
  /// Whether Afloat may take an address to the left of the one that a proxy appended and HAProxy took.
  private var readsFurtherLeft = false

  init?(_ frontend: Section, _ bind: Bind, _ book: RuleBook) {
    let rules = book.rules(of: frontend)
    guard let rule = rules.first(where: { $0.line.words.starts(with: ["http-request", "set-src"]) }) else { return nil }
    try? self.init(rule, frontend, bind, book)
  }

  /// For a rule that has not become `forwarded.client`.
  static func advice(on rule: Rule, _ frontend: Section, _ bind: Bind, _ book: RuleBook) -> String {
    if rule.line.isTCPOnly {
      return Obstacle(
        "mode tcp takes the client's address only from the connection or a PROXY header. "
          + "Let the proxy in front send that header, and set `proxy_protocol` on the bind."
      ).advice
    }
    guard rule.line[0] == "http-request", rule.proxy.head === frontend.head else {
      return Obstacle(
        "Afloat determines the client's address once for a listener. "
          + "Write it as an `http-request` rule of the frontend, and import again."
      ).advice
    }
    guard frontend.all("http-request", "set-src").first === rule.line else { return secondAdvice }
    do { _ = try ClientSource(rule, frontend, bind, book) } catch { return error.advice }
    return secondAdvice
  }

  private init(_ rule: Rule, _ frontend: Section, _ bind: Bind, _ book: RuleBook) throws(Obstacle) {
    let sample = Sample(rule.line[2])
    let arguments = sample.argument.lowercased().parts(",")
    (line, header) = (rule.line, arguments[0])
    let earlier = frontend.all("tcp-request") + frontend.all("http-request").prefix { $0 !== rule.line }
    let interfering = earlier.first { other in
      other[1] == "allow" || other[2].lowercased() == arguments[0] || other.words.contains { $0.hasPrefix("track-sc") }
    }
    let bounds = ConditionReader(rule: rule, bind: bind, isHTTP: true, book: book).bounds
    guard sample.name.isOne(of: "hdr hdr_ip fhdr"), sample.converters.isEmpty, header.isMade(of: "-") else {
      throw Obstacle("`forwarded.client` reads only a header, without converters. Use `hdr(NAME)`, and import again.")
    }
    if let interfering {
      throw Obstacle(
        "line \(interfering.line) runs first, and may skip it, change its header or track the proxy's address. "
          + "Make that line an `http-request` rule after this one, and import again.")
    }
    let condition = Obstacle(
      "its condition does not fit `forwarded.trust`. "
        + "Use only `if { src PROXIES }` with at most \(Criterion.maximumValues) networks, or `if { src -f FILE }`, and import again."
    )
    guard bounds.doubt == nil, bounds.surely.count == 1, bounds.surely[0].excluded.isEmpty else { throw condition }
    if case let tangled = bounds.surely[0].tangledLists, !tangled.isEmpty {
      book.translator.draft.lists.giveUp(tangled)
    }
    for criterion in bounds.surely[0].required
    where criterion != Criterion(subject: .header(header), values: [.pattern("^")]) {
      guard criterion.subject == .source, criterion.values.count <= Criterion.maximumValues else { throw condition }
      proxies = criterion.values
    }
    // Afloat takes the leftmost address if it trusts everybody, and a client can prepend one to X-Forwarded-For.
    let trustsAll = proxies.isEmpty || proxies.contains { $0.text.hasSuffix("/0") }
    let positions = !trustsAll ? "-1" : header == "x-forwarded-for" ? "1" : "1 -1"
    guard (arguments[at: 1] ?? "-1").isOne(of: positions) else {
      throw Obstacle(
        "Afloat takes the header's last address that is not a trusted proxy. "
          + "Write `set-src hdr(\(header)) if { src PROXIES }`, list all your proxies, and import again.")
    }
    let trustsNetworks = proxies.contains { $0.text.addressPrefix.map { $0.length < $0.address.bitCount } ?? true }
    readsFurtherLeft = trustsAll ? arguments[at: 1] != "1" : header == "x-forwarded-for" && trustsNetworks
    line.note(
      .changed,
      "This rule becomes `forwarded.client`. Connection limits still count proxies. "
        + (trustsAll
          ? "Afloat takes the header's first address from any peer, so narrow `forwarded.trust` to your proxies."
          : "Afloat skips trusted addresses in the header, and removes it, X-Real-IP and X-Forwarded-* from requests of other peers.")
    )
  }

  /// Reports a rule that a client could now get around by prepending an address.
  func noteReliance(of action: Rule.Action, on matches: [Match]) {
    guard readsFurtherLeft else { return }
    switch action {
    case .log: return
    case .limit: break
    default:
      guard matches.flatMap({ $0.required + $0.excluded }).contains(where: { $0.subject == .source }) else { return }
    }
    line.note(
      .open,
      "Later rules rely on this address. HAProxy took the header's last address, but Afloat skips trusted ones, "
        + "so a client within `forwarded.trust` can prepend another. Make sure that this key lists only your proxies.")
  }

  /// Reports a condition on a header that only trusted peers can now send, unless no other peer reaches the rule.
  func noteHiddenHeaders(in matches: [Match], of rule: Rule, isReached: (Match) -> Bool) {
    if case .log = rule.action { return }
    guard !proxies.isEmpty else { return }
    let trusted = Criterion(subject: .peer, values: proxies)
    for match in matches {
      for case .header(let name) in (match.required + match.excluded).map(\.subject)
      where name == header || name == "x-real-ip" || HeaderEdit.isForwarded(name) {
        guard let others = match.and(Match(excluded: [trusted])), isReached(others) else { continue }
        rule.line.note(
          .open,
          "This rule now sees \(name) only in requests from the proxies of `set-src` in line \(line.line). "
            + "If other proxies send this header, add them to `forwarded.trust`, which also lets them name the client.")
      }
    }
  }

  var keys: Mapping {
    Mapping([
      "trust": .list((proxies.isEmpty ? ["0.0.0.0/0", "::/0"] : proxies.map(\.text)).map(YAML.text)),
      "client": header == "x-forwarded-for" ? .text(header) : .of(["header": .text(header)]),
      "keep": proxies.isEmpty ? nil : "all",
    ])
  }
}
