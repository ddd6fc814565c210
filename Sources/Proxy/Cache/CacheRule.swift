// A route's `cache`, and its decision about a request. Only a request that carries no identity may yield a copy. Since any
// unknown header may be a key, the headers that are harmless are listed, not the dangerous ones.

package import HTTP1
package import Primitives
package import Routing

package struct CacheRule {
  package enum Use {
    case storesAndServes
    /// The client may get a public copy in an outage, but its own response may be personal or partial.
    case serves(Skip)
    /// The client expects another response than the public one.
    case none(Skip)
  }

  /// The headers of browsers, crawlers, CDNs and tracing. They select a variant only if the response names them in Vary.
  package static let harmlessHeaders: [String] = [
    "host", "user-agent", "accept", "accept-encoding", "accept-language", "referer", "priority",
    "upgrade-insecure-requests", "if-none-match", "if-modified-since", "if-range", "pragma", "origin", "dnt", "sec-gpc",
    "accept-charset", "purpose", "sec-purpose", "save-data", "from", "content-length", "via", "cdn-loop",
    "x-forwarded-for", "x-real-ip", "true-client-ip", "x-request-id", "cf-connecting-ip", "cf-ipcountry", "cf-ray",
    "cf-visitor", "x-amz-cf-id", "x-amzn-trace-id", "traceparent", "tracestate", "baggage", "sentry-trace",
    "cloudfront-forwarded-proto", "x-cloud-trace-context", "x-azure-ref", "x-azure-clientip", "x-azure-socketip",
    "x-azure-requestchain", "x-azure-fdid", "fastly-client-ip", "fastly-ff", "fastly-ssl",
    "fastly-orig-accept-encoding", "x-timer", "x-varnish", "afloat-forwarded-by", "akamai-origin-hop",
    "alt-used", "early-data", "sec-speculation-tags", "x-b3-*",
    "cloudfront-viewer-*", "cloudfront-is-*", "sec-fetch-*", "sec-ch-*",
  ]

  /// A hash of all that decides the route's requests and their copies. Another value makes the old copies unreachable.
  package let route: UInt64
  package let lifetime: TimeSpan
  /// The application's demands for revalidation are ignored.
  let isForced: Bool
  let headers: NameList
  /// The headers in which the balancer describes each client to the server.
  let clientHeaders: NameList
  private let cookies: NameList
  private let parameters: NameList
  private let paths: NameList

  /// `clientHeaders` are those that the route fills from templates. `keep` gives texts lasting memory.
  package init(
    route: UInt64, lifetime: TimeSpan, isForced: Bool = false, ignoredHeaders: [String] = [],
    ignoredCookies: [String] = [], ignoredParameters: [String] = [], paths: [String] = [], clientHeaders: [String] = [],
    keep: ([String]) -> UnsafeBufferPointer<Text>
  ) {
    (self.route, self.lifetime, self.isForced) = (route, lifetime, isForced)
    headers = NameList(Self.harmlessHeaders + ignoredHeaders, ignoresCase: true, keep: keep)
    self.clientHeaders = NameList(
      ["x-forwarded-for", "forwarded", "x-request-id"] + clientHeaders, ignoresCase: true, keep: keep)
    cookies = NameList(ignoredCookies, keep: keep)
    parameters = NameList(ignoredParameters, keep: keep)
    self.paths = NameList(paths, keep: keep)
  }

  /// The operator has called every page that the rule covers public.
  var isAllPublic: Bool { isForced || !paths.isEmpty }

  /// Servers disagree about ".." and "%2F", so such a path is never known to lie within `only`.
  package func covers(_ path: TargetPath) -> Bool {
    if paths.isEmpty { return true }
    let hasDots: Bool = zip(path.text, path.text.dropFirst()).contains { $0 == 46 && $1 == 46 }
    return !path.hasDots && !hasDots && !path.hasEncodedSlash && paths.contains(path.text)
  }

  /// `header` is in lower case. CDNs name their client in headers such as X-Real-IP and CF-Connecting-IP.
  package func describesClient(_ header: Text) -> Bool {
    clientHeaders.contains(header) || NameList.equal(Text(rebasing: header.suffix(3)), "-ip")
  }

  package func ignores(cookie: Text) -> Bool { cookies.contains(cookie) }

  /// Appends a target without its ignored parameters. True if it had one.
  package func appendBare(_ target: Text, to key: inout TextOutput) -> Bool {
    guard let mark = target.firstIndex(of: UInt8(ascii: "?")) else {
      key.append(target)
      return false
    }
    key.append(Text(rebasing: target[..<mark]))
    var (separator, isTracked): (UInt8, Bool) = (UInt8(ascii: "?"), false)
    var start: Int = mark + 1
    while start <= target.count {
      let pair: Text = Text(rebasing: target[start...].prefix { $0 != UInt8(ascii: "&") })
      start += pair.count + 1
      let name: Text = Text(rebasing: pair.prefix { $0 != UInt8(ascii: "=") })
      // Some applications split a query at semicolons too, and read brackets in a name as an array.
      if parameters.contains(name), Self.isPlain(name), !pair.contains(UInt8(ascii: ";")) {
        isTracked = true
        continue
      }
      key.append(exchange(&separator, with: UInt8(ascii: "&")))
      key.append(pair)
    }
    return isTracked
  }

  /// Whether a request that changes a page has a cookie or a header that may identify its user.
  package func hasCredentials(_ fields: HeadFields) -> Bool {
    fields.contains { field in
      if NameList.equal(field.name, "cookie") { return objection(toCookies: field.value) != nil }
      let usual: [6 of StaticString] = [
        "content-", "x-forwarded-", "forwarded", "cache-control", "expect", "x-requested-with",
      ]
      return !isHarmless(field.name)
        && !usual.indices.contains { NameList.begins(field.name, withLowercase: Text(usual[$0])) }
    }
  }

  /// Judges the headers that reach the server. `key` gets those that name the page, and `lines` those that Vary may name.
  package func read(_ fields: HeadFields, origin: PageOrigin, key: inout TextOutput, lines: inout TextOutput) -> Use {
    var use: Use = .storesAndServes
    for field in fields {
      if NameList.equal(field.name, "cookie") {
        guard let skip = objection(toCookies: field.value) else { continue }
        use = .serves(skip)
      } else if NameList.equal(field.name, "range") {
        use = .serves(.range)
      } else if NameList.equal(field.name, "cache-control") {
        var directives: CacheDirectives = CacheDirectives()
        directives.read(field.value)
        if directives.prohibition != nil || directives.isAmbiguous { use = .serves(.requestForbids) }
      } else if NameList.equal(field.name, "x-requested-with") {
        // Android names the app here, such as org.example.mail. A script says XMLHttpRequest, and may want a fragment.
        if !field.value.contains(UInt8(ascii: ".")) && !isHarmless(field.name) {
          return .none(.header(field.name))
        }
      } else if !origin.take(field, into: &key), !isHarmless(field.name) {
        return .none(.header(field.name))
      }
      lines.append(field.line)
    }
    return use
  }

  /// CloudFront's other headers describe a visitor's place and device, but these name its certificate.
  private func isHarmless(_ header: Text) -> Bool {
    headers.contains(header) && !NameList.begins(header, withLowercase: Text("cloudfront-viewer-cert"))
  }

  private func objection(toCookies value: Text) -> Skip? {
    var rest: Text = value
    while !rest.isEmpty {
      var pair: Text = rest.take(upTo: ";")
      if pair.isEmpty { continue }
      // A cookie without a name is all value, which must not appear in a message.
      guard pair.contains(UInt8(ascii: "=")) else { return .cookie(Text("(unnamed)")) }
      let name: Text = pair.take(upTo: "=")
      guard cookies.contains(name) else { return .cookie(name) }
      // Some parsers also split at commas and blanks, and unescape quoted values.
      let isQuoted: Bool = pair.count >= 2 && pair.first == UInt8(ascii: "\"") && pair.last == UInt8(ascii: "\"")
      let content: Slice<Text> = isQuoted ? pair.dropFirst().dropLast() : pair[...]
      guard name.allSatisfy(Self.isCookieOctet), content.allSatisfy(Self.isCookieOctet) else {
        return .ambiguousCookie(name)
      }
    }
    return nil
  }

  /// See RFC 6265, section 4.1.1.
  private static func isCookieOctet(_ byte: UInt8) -> Bool {
    byte &- 33 < 94 && byte != UInt8(ascii: "\"") && byte != UInt8(ascii: ",") && byte != UInt8(ascii: "\\")
  }

  private static func isPlain(_ name: Text) -> Bool {
    name.allSatisfy { NameList.lowercased($0) &- 97 < 26 || $0 &- 48 < 10 || Text("_-.").contains($0) }
  }
}
