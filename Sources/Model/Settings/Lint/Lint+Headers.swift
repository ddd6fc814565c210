// The findings in conditions on headers, cookies and query parameters, whose values clients write.

import Control
import Primitives

extension Lint {
  /// A CDN overwrites its header, so only clients that bypass the CDN can forge it.
  private static let addressHeadersOfCDNs = ["cf-connecting-ip", "true-client-ip", "fastly-client-ip", "x-client-ip"]
  private static let addressHeaders = ["x-real-ip", "x-forwarded-for"] + addressHeadersOfCDNs
  /// A whole value that names a file or a variable, as in Afloat's other keys, Caddy, Traefik or a shell.
  private static let reference =
    #"^(?:[A-Za-z]+ )?(?:file:(?!//)[\w./-]+|\{\{.+\}\}|\{file\.[^{}]+\}|\$[A-Z][A-Z0-9_]+)$"#

  // MARK: Conditions

  func misreadHeaders(in match: Match, isNegated: Bool, of listener: ListenerConfiguration) -> [(
    key: String, Misreading
  )] {
    var all: [(key: String, Misreading)] = []
    for (key, fields) in [("header", match.fields), ("header_regex", match.fieldPatterns)] {
      for field in fields {
        if let found = matchedHeader(field.name, isPresenceEnough: field.values.isEmpty && !isNegated, of: listener) {
          all.append((key, found))
        }
        for value in field.values {
          let found =
            key == "header"
            ? headerValue(value, named: field.name) : headerPattern(value, named: field.name, of: listener)
          if let found { all.append(("\(key).\(field.name)", found)) }
        }
      }
    }
    return all
  }

  /// Conditions that a client can meet or miss at will. They are mistakes only where they decide about access.
  func headersOfClients(in match: Match, isNegated: Bool, of listener: ListenerConfiguration) -> [(
    key: String, Misreading
  )] {
    var all: [(key: String, Misreading)] = []
    for (key, fields) in [("header", match.fields), ("header_regex", match.fieldPatterns)] {
      for field in fields where !field.values.isEmpty && requestHeader(field.name, of: listener) == nil {
        let name = field.name.lowercased()
        if name == "host", !isNegated, key == "header" || field.values.allSatisfy(missesSpellingsOfHost) {
          let fact = "is compared as the client spells it, with any case and port"
          all.append((key, .missing(field.name, fact, "match the name with `host`")))
        }
        // "^" only tests that the header is there.
        guard Self.addressHeaders.contains(name), field.values != ["^"] else { continue }
        let trust = listener.forwardedTrust
        let hasProxies = listener.trustsProxies && trust.allSatisfy { $0.length > Self.lengthOfEverybody }
        // The balancer accepts this header only from the proxies, which overwrite it.
        if hasProxies, name != "x-forwarded-for", listener.forwardedClient == name { continue }
        let found = Misreading.missing(
          field.name, "can be written by the client", "write `source`, and set forwarded.client behind a proxy")
        // A /0 in `trust` says that a firewall admits only the CDN.
        let isGated: Bool =
          listener.trustsProxies && !hasProxies
          || listener.routes.contains { $0.protects && $0.match.isEmpty && $0.exception.testsPeer }
        let isShielded: Bool = Self.addressHeadersOfCDNs.contains(name) ? isGated : hasProxies
        let isSure = !isShielded && !match.testsSource && !match.testsPeer
        all.append((key, found.with(isSure ? .matchesOthers : .harmless)))
      }
    }
    return all
  }

  /// Whether the expression depends on the case of a name, or leaves no room for a port.
  private func missesSpellingsOfHost(_ pattern: String) -> Bool {
    !pattern.contains("(?i") && probe.finds(#"(?<!\\)[a-z]{2}"#, in: pattern)
      || probe.finds(#"^[^:|]*\w\$$"#, in: pattern)
  }

  /// `isPresenceEnough`: a rule against the header as such, which its removal fulfils.
  private func matchedHeader(_ name: String, isPresenceEnough: Bool, of listener: ListenerConfiguration) -> Misreading?
  {
    if let found = syntax.name(name) { return found }
    let lower = name.lowercased()
    let isCopied: Bool = lookup.copiedHeaders.contains(lower)
    let found: Misreading? =
      isCopied && lower != "authorization"
      ? .missing(
        name, "never matches, because routes are chosen before `auth` supplies this header",
        "let the authentication server decide") : requestHeader(name, of: listener)
    return isPresenceEnough ? found?.with(.harmless) : found
  }

  /// For the name of a header that the balancer may remove before anything reads it.
  func requestHeader(_ name: String, of listener: ListenerConfiguration) -> Misreading? {
    if let found = syntax.name(name) { return found }
    let lower = name.lowercased()
    let remedy: String
    if name.contains("_"), !listener.forwardedUnderscores {
      let hyphenated = name.trimmingPrefix("http_").replacing("_", with: "-")
      remedy = "write \(hyphenated), or set forwarded.underscores: yes"
    } else if HTTPWords.needsTrust(lower), !listener.trustsProxies {
      remedy = "list your proxies in forwarded.trust; the client's own address is `source`"
    } else if HTTPWords.needsTrust(lower), listener.forwardedKeep?.contains(lower) == false {
      remedy = "add it to forwarded.keep"
    } else if ["keep-alive", "proxy-connection", "proxy-authorization"].contains(lower) {
      remedy = "use a header that reaches the servers"
    } else {
      return nil
    }
    let found: Misreading = .missing(name, "is removed from every request before it is read", remedy)
    // An upgraded node still takes this header from every client.
    return lower == "x-real-ip" && !listener.trustsProxies ? found.with(.matchesOthers) : found
  }

  // MARK: Values

  /// Also for the rules of `on_response`, which have no `header_regex`.
  func headerValue(_ text: String, named name: String, hasRegexKey: Bool = true) -> Misreading? {
    // Clients do send "*/*" and "text/*" there.
    if name.lowercased().hasPrefix("accept"), probe.finds(#"/\*$"#, in: text) { return nil }
    func remedy(_ regex: String) -> String {
      if !hasRegexKey { return "list each whole value" }
      if name.lowercased() == "host" { return "match the name with `host`, as in host: '*.example.org'" }
      if Self.addressHeaders.contains(name.lowercased()) { return "match a network with `source`" }
      return "write header_regex: {\(name): '\(regex)'}"
    }
    let found: Misreading? =
      probe.finds(#"^[A-Za-z][\w-]*(?:\|[A-Za-z][\w-]*)+$"#, in: text)
      ? .missing(text, "is one value, not a list", "write [\(text.replacing("|", with: ", ").abbreviated)]")
      : syntax.exactValue(text, remedy: remedy)
    let general = hasRegexKey ? "list each whole value, or use header_regex" : "list each whole value"
    return concealed(found, named: name, remedy: general) ?? variable(in: text, named: name)
  }

  private func headerPattern(_ text: String, named name: String, of listener: ListenerConfiguration) -> Misreading? {
    if text == "^$" {
      let handlesAbsence = listener.routes.contains {
        $0.exception.fields.contains { $0.values.isEmpty && $0.name.lowercased() == name.lowercased() }
      }
      let remedy = "for a missing one, add a route with not: {header: {\(name): \"*\"}}"
      return handlesAbsence ? nil : Misreading.missing(text, "matches only an empty header", remedy).with(.harmless)
    }
    if variables.isWhole(text), let found = variable(in: text, named: name) {
      // No client can meet an expression that begins with the end.
      return text.hasPrefix("$") ? found.with(.matchesTooLittle) : found
    }
    return concealed(syntax.pattern(text), named: name, remedy: "write a plain expression; (?i) ignores case")
  }

  func parameter(_ text: String, named name: String, isOfQuery: Bool) -> Misreading? {
    if isOfQuery, probe.finds("%[2-7][0-9A-Fa-f]", in: text) {
      let remedy = "write the character itself"
      let found = Misreading.missing(text, "is percent-encoded, but values are decoded before matching", remedy)
      return concealed(found, named: name, remedy: remedy)
    }
    let remedy = "list each whole value, or write \"*\" for any"
    return concealed(syntax.exactValue(text) { _ in remedy }, named: name, remedy: remedy)
      ?? variable(in: text, named: name)
  }

  private func concealed(_ found: Misreading?, named name: String, remedy: String) -> Misreading? {
    isSecret(name) ? found?.withoutValue(remedy: remedy) : found
  }

  /// Anybody can guess a value that is only a variable's name. A random credential may contain such a name by chance.
  private func variable(in text: String, named name: String) -> Misreading? {
    if probe.finds(Self.reference, in: text) {
      return Misreading(.matchesOthers, "names a file or a variable, which stays literal text", "write the value out")
    }
    guard let found = variables.misreading(of: text, in: .fixed, hasGroups: false) else { return nil }
    let effect: Misreading.Effect =
      variables.isWhole(text) ? .matchesOthers : isSecret(name) ? .harmless : .matchesTooLittle
    return Misreading(effect, isSecret(name) ? "has a variable, which stays literal text" : found.fact, found.remedy)
  }
}
