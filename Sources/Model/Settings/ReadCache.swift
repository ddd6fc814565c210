// `cache:` of a route, and of `balancer:`.

import Control
import Primitives

extension Configuration {
  /// Only the responses show whether a route keeps its pages, so a correct file can have this advice too.
  var cacheAdvice: [String] {
    let names: [String] = listeners.flatMap(\.routes).filter { $0.cache?.only == [] && $0.cache?.force == false }.map(
      \.name)
    if names.isEmpty { return [] }
    return [
      "route \(names.shortList): `cache` keeps only the start page, warm pages, and responses with `public` or a lifetime "
        + "(list other public paths in cache.only, as in `only: [/, /blog/*]`)"
    ]
  }
}

extension Reader {
  /// Further warm pages of one route are refused.
  private static let maximumWarmPages: Int = 64

  /// `route` has its action and its `auth` already.
  func cache(_ field: Field, of route: RouteConfiguration) -> CacheConfiguration? {
    guard let cache = cache(field) else { return nil }
    if route.auth != nil {
      add(
        field.keyPosition, "\(field.path) cannot be used with auth: a copy would show one user's page to another",
        "give the public paths a route of their own, with cache and without auth")
    }
    guard case .pool = route.action else {
      add(field.keyPosition, "\(field.path) has no effect: this route does not forward to a pool", "remove it")
      return nil
    }
    return cache
  }

  private func cache(_ field: Field) -> CacheConfiguration? {
    var cache: CacheConfiguration = CacheConfiguration()
    if field.text != nil { return flag(field) == true ? cache : nil }
    let keys: Keys = Keys([
      "last_good", "force", "ignore_cookies", "ignore_headers", "ignore_query", "only", "warm", "warm_every",
    ])
    guard let fields = self.fields(field, keys, shape: "yes, or {last_good: 24h, ignore_cookies: [_ga*]}") else {
      return nil
    }
    cache.lastGood =
      duration(fields["last_good"], .seconds(1) ... .seconds(30 * 24 * 3600), example: "24h") ?? cache.lastGood
    cache.force = flag(fields["force"]) ?? false
    cache.ignoreCookies = alternatives(fields["ignore_cookies"], item: "_ga*") { ignoredName($0, "cookie", "_ga*") }
    cache.ignoreHeaders = alternatives(fields["ignore_headers"], item: "X-Trace-*", ignoredHeader)
    if let field = fields["ignore_query"] {
      cache.ignoreQuery =
        list(field, orOne: true, item: "utm_*")?.isEmpty == false
        ? alternatives(field, item: "utm_*", ignoredParameter) : []
    }
    cache.only = alternatives(fields["only"], item: "/blog/*", cachedPath)
    cache.warm = alternatives(fields["warm"], item: "\"https://www.example.org/\"", warmPage)
    if let warm = fields["warm"], cache.warm.count > Self.maximumWarmPages {
      add(
        warm.position, "\(warm.path) has \(cache.warm.count) entries", "at most \(Self.maximumWarmPages) are supported")
    }
    // A warm copy must not expire between two rounds.
    let longest: TimeSpan = max(.seconds(1), cache.lastGood / 2)
    cache.warmEvery = min(cache.warmEvery, longest)
    if let every = fields["warm_every"],
      let span = duration(every, .seconds(1) ... .seconds(24 * 3600), example: "5m")
    {
      cache.warmEvery = span
      if span > longest { add(every.position, "\(every.path) exceeds half of last_good", "shorten it") }
    }
    return cache
  }

  /// A lone "*" would ignore every session and key.
  private func ignoredName(_ field: Field, _ kind: String, _ example: String) -> String? {
    let text: String = field.text ?? ""
    let stem: String = text.last == "*" ? String(text.dropLast()) : text
    guard HTTPWords.isVisible(stem), stem.utf8.count <= 128, !stem.contains(where: "*=;,".contains) else {
      wrongType(field, "the name of a \(kind), or the beginning of names and \"*\"", example: example)
      return nil
    }
    return text
  }

  private func ignoredParameter(_ field: Field) -> String? {
    guard let name = ignoredName(field, "parameter", "utm_*") else { return nil }
    if name.allSatisfy({ $0.isLetter || $0.isNumber || "_-.*".contains($0) }) { return name }
    wrongType(field, "a name of letters, digits, \"_\", \"-\" and \".\"", example: "utm_*")
    return nil
  }

  private func ignoredHeader(_ field: Field) -> String? {
    guard let name = ignoredName(field, "header", "X-Trace-*")?.lowercased() else { return nil }
    let covered: String? = ["authorization", "cookie", "client-cert"].first {
      name.last == "*" ? $0.starts(with: name.dropLast()) : $0 == name
    }
    guard let covered else { return name }
    add(
      field.position, "\(field.path): the header \(covered) identifies a user, so it cannot be ignored",
      covered == "cookie" ? "list harmless cookies in ignore_cookies" : "remove it")
    return nil
  }

  private func cachedPath(_ field: Field) -> String? {
    let text: String = field.text ?? ""
    guard text.first == "/", text.utf8.count <= 1024, !text.dropLast().contains("*"),
      !text.contains(where: "?%".contains)
    else {
      wrongType(field, "a decoded path without a query, or the beginning of paths and \"*\"", example: "/blog/*")
      return nil
    }
    return text
  }

  private func warmPage(_ field: Field) -> PageURL? {
    if let page = field.text.flatMap(PageURL.init) { return page }
    wrongType(
      field, "a URL of at most \(PageURL.largestByteCount) bytes, with a scheme and a host name in ASCII",
      example: "\"https://www.example.org/\"")
    return nil
  }

  func cacheLimits(_ field: Field) -> CacheLimits {
    var limits: CacheLimits = CacheLimits()
    guard let fields = self.fields(field, Keys(["memory", "largest"]), shape: "{memory: 128MiB, largest: 2MiB}") else {
      return limits
    }
    limits.memory = size(fields["memory"], (1 << 20)...(4 << 30), example: "128MiB").map(Int.init) ?? limits.memory
    let most: Int = limits.memory / CacheLimits.leastRatio
    limits.largest = min(limits.largest, most)
    guard let largest = fields["largest"], let count = size(largest, 1024...(64 << 20), example: "2MiB") else {
      return limits
    }
    limits.largest = Int(count)
    if count > most {
      add(
        largest.position, "\(largest.path) exceeds a sixteenth of the memory",
        "lower it, or set memory to \(Quantities.text(byteCount: count * Int64(CacheLimits.leastRatio)))")
    }
    return limits
  }
}
