// The decision about the response to a request that may yield a copy.

package import HTTP1

extension CacheRule {
  package enum Verdict {
    /// `coding` and `type` are the response's Content-Encoding and Content-Type, or empty. See `CacheDirectives.largestAge`.
    case store(coding: Text, type: Text, largestAge: Int64?)
    case renew
    /// An earlier copy stays.
    case skip(Skip)
    /// The page is gone, has moved for now, or is public no longer.
    case delete(Skip)
  }

  /// Whether a copy replaces a response with this status.
  package static func isFailure(_ status: Int) -> Bool { status == 500 || (502...504).contains(status) }

  package static func isGone(_ status: Int) -> Bool { status == 404 || status == 410 || status == 451 }

  /// Whether this status deletes the copies if an anonymous request gets it.
  package static func withdraws(_ status: Int) -> Bool {
    switch status {
    case 302, 303, 307, 401, 403: true
    default: isGone(status)
    }
  }

  /// An application may show a page to certain addresses only, so a copy needs the word of the response or of the operator.
  /// `isWarm`: the page is the start page, one of `cache.warm`, or an asset of those.
  package func judge(status: Int, framing: BodyFraming, _ fields: HeadFields, isWarm: @autoclosure () -> Bool)
    -> Verdict
  {
    switch status {
    case 200, 301, 304, 308: break
    case _ where Self.withdraws(status): return .delete(.status(status))
    // Error pages are often marked no-store, which says nothing about the page.
    default: return .skip(.status(status))
    }
    var skip: Skip? = framing == .untilClose ? .endsByClose : nil
    var (coding, type): (Text, Text) = (Text(""), Text(""))
    var (general, forCDN): (CacheDirectives, CacheDirectives) = (CacheDirectives(), CacheDirectives())
    for field in fields {
      let name: Text = field.name
      if NameList.equal(name, "cache-control") {
        general.read(field.value)
      } else if Self.isForCDN(name) {
        forCDN.read(field.value, isForCDN: true)
      } else if NameList.equal(name, "vary") {
        if let name = personalName(in: field.value) { return .delete(.varies(name)) }
      } else if NameList.equal(name, "set-cookie") {
        var value: Text = field.value
        skip = .setsCookie(value.contains(UInt8(ascii: "=")) ? value.take(upTo: "=") : Text("(unnamed)"))
      } else if NameList.equal(name, "content-type") {
        if type.isEmpty { type = field.value }
        if Self.isStream(field.value) { skip = .stream }
      } else if NameList.equal(name, "content-encoding") {
        // No client lists "?", so a copy with several lines of codings is served to none.
        if !NameList.equal(field.value, "identity") { coding = coding.isEmpty ? field.value : Text("?") }
      } else if NameList.equal(name, "content-range") {
        skip = .range
      } else if NameList.equal(name, "trailer") {
        skip = .trailers
      }
    }
    if let reason = objection(general, forCDN) { return .delete(reason) }
    if status == 304 {
      // The headers beside a cookie may be personal too.
      return fields.contains { NameList.equal($0.name, "set-cookie") } ? .skip(skip ?? .status(status)) : .renew
    }
    if skip == nil, !isAllPublic, !Self.callsPublic(fields, general, forCDN), !isWarm() { skip = .notPublic }
    let largestAge: Int64 = min(general.largestAge ?? .max, forCDN.largestAge ?? .max)
    guard let skip else {
      return .store(coding: coding, type: type, largestAge: isForced || largestAge == .max ? nil : largestAge)
    }
    return status == 301 || status == 308 ? .delete(skip) : .skip(skip)
  }

  private static func callsPublic(_ fields: HeadFields, _ general: CacheDirectives, _ forCDN: CacheDirectives) -> Bool {
    if general.callsPublic || forCDN.callsPublic { return true }
    // Without a clock, an obsolete two-digit year lies in the past, which costs only a copy.
    func time(_ name: StaticString) -> Int64? {
      fields.first { NameList.equal($0.name, name) }.flatMap { HTTPDate.parse($0.value, now: 0) }
    }
    guard general.maxAge == nil, let expiry = time("expires"), let date = time("date") else { return false }
    return expiry > date
  }

  /// These headers overrule Cache-Control in shared caches (RFC 9213).
  static func isForCDN(_ name: Text) -> Bool {
    NameList.equal(Text(rebasing: name.suffix(14)), "-cache-control") || NameList.equal(name, "surrogate-control")
      || NameList.equal(name, "edge-control")
  }

  /// The headers for CDNs have other separators, so only Cache-Control can be ambiguous.
  private func objection(_ general: CacheDirectives, _ forCDN: CacheDirectives) -> Skip? {
    if let word = general.prohibition ?? forCDN.prohibition { return .directive(word) }
    if isForced { return nil }
    if general.isAmbiguous { return .ambiguousControl }
    if let word = general.revalidation ?? forCDN.revalidation { return .revalidation(word) }
    let allowsStale: Bool = general.sharedMaxAge == nil || (general.staleIfError ?? forCDN.staleIfError) != nil
    return allowsStale ? nil : .revalidation(Text("s-maxage"))
  }

  private func personalName(in value: Text) -> Text? {
    var rest: Text = value
    while !rest.isEmpty {
      let name: Text = rest.take(upTo: ",")
      if NameList.equal(name, "*") || clientHeaders.contains(name) { return name }
    }
    return nil
  }

  private static func isStream(_ type: Text) -> Bool {
    let streams: [3 of StaticString] = ["text/event-stream", "multipart/x-mixed-replace", "application/grpc"]
    return streams.indices.contains { NameList.begins(type, withLowercase: Text(streams[$0])) }
  }
}
