// Drives the rule and the store with heads as texts, in the order in which a worker does.

import Cache
import HTTP1
import Primitives
import Routing

final class Bench {
  let store = CopyStore(seed: (1, 2))
  var now = Instant(nanoseconds: 1_000_000_000)
  var pool: UInt64 = 1
  var client: UInt64 = 1
  var (isWarming, isListed) = (false, false)
  /// The time that the application takes for a response.
  var delay = TimeSpan.zero
  let rule: CacheRule

  init(memory: Int = 1 << 20, isForced: Bool = false, only: [String] = ["/*"]) {
    rule = CacheRule(
      route: 7, lifetime: .seconds(3600), isForced: isForced, ignoredHeaders: ["X-Trace-*"], ignoredCookies: ["_ga*"],
      ignoredParameters: ["utm_*", "fbclid"], paths: only, clientHeaders: ["X-Real-IP"], keep: lasting)
    store.setLimits(memory: memory, largest: memory / 16)
  }

  struct Request {
    let page: PageRequest
    let isTracked: Bool
    let use: CacheRule.Use
  }

  func with<Result>(_ target: String, _ headers: [String], _ body: (Request) -> Result) -> Result {
    let area = UnsafeMutablePointer<UInt8>.allocate(capacity: 8192)
    defer { area.deallocate() }
    var (key, lines) = (TextOutput(area, capacity: 4096), TextOutput(area + 4096, capacity: 4096))
    let host = Cache.Text("www.example.org")
    let isTracked = Array(target.utf8).withUnsafeBufferPointer {
      CacheKey.begin(rule, port: 0, isSecure: true, host: host, target: $0, in: &key)
    }
    return head("GET / HTTP/1.1", headers).withUnsafeBufferPointer { text in
      let origin = PageOrigin(host: host, isSecure: true)
      let use = rule.read(HeadFields(text), origin: origin, key: &key, lines: &lines)
      var page = PageRequest(
        key: CacheKey(key.text), lines: lines.text, pool: pool, client: client, began: now - delay, isWarming: isWarming
      )
      page.isListed = isListed
      return body(Request(page: page, isTracked: isTracked, use: use))
    }
  }

  /// The reason, if the response may not be stored. `capture` gets the unfinished capture instead of the store.
  @discardableResult
  func respond(
    _ target: String = "/", to request: [String] = [], status: Int = 200, with headers: [String] = [],
    body: String = "page", isChunked: Bool = false, capture keep: ((Capture) -> Void)? = nil
  ) -> String? {
    now = now + .milliseconds(1)
    return with(target, request) { request in
      switch request.use {
      case .serves(let skip), .none(let skip): return skip.words
      case .storesAndServes: break
      }
      return head("HTTP/1.1 \(status) X", headers).withUnsafeBufferPointer { text -> String? in
        switch rule.judge(status: status, framing: .counted, HeadFields(text), isWarm: store.isWarm(request.page)) {
        case .skip(let skip): return skip.words
        case .renew:
          store.renew(request.page, response: HeadFields(text), by: rule, now: now)
          return nil
        case .delete(let skip):
          _ = store.delete(request.page.key, isRefusal: status == 401 || status == 403, now: now)
          return skip.words
        case .store(let coding, let type, let largestAge):
          guard let claim = store.claim(request.page, coding: coding, type: type, now: now) else { return nil }
          do throws(Capture.Failure) {
            let variant = Variant(response: HeadFields(text), coding: coding, request: request.page.lines, pool: pool)
            let length = isChunked ? -1 : Int64(body.utf8.count)
            let capture = try Capture(
              claim, head: text, length: length, variant: variant, largestAge: largestAge, now: now)
            let bytes = lastingCopy(body)
            defer { bytes.deallocate() }
            try capture.append(bytes)
            if let keep { keep(capture) } else { _ = capture.finish() }
            return nil
          } catch { return error.skip.words }
        }
      }
    }
  }

  func copy(_ target: String = "/", for request: [String] = [], after failure: CopyStore.Failure = .outage)
    -> Copy?
  {
    with(target, request) { request in
      if case .none = request.use { return nil }
      return store.copy(for: request.page, after: failure, lifetime: rule.lifetime, now: now)
    }
  }

  func body(_ target: String = "/", for request: [String] = []) -> String? {
    copy(target, for: request).map { copy in withExtendedLifetime(copy) { String(decoding: copy.body, as: UTF8.self) } }
  }

  /// A successful DELETE, here or `age` ago on another member.
  func change(_ target: String, age: TimeSpan = .zero) {
    now = now + .milliseconds(1)
    _ = store.outdate(with(target, []) { $0.page.key.urlID }, at: now - age)
  }

  func awaitRefresh() { now = now + CopyStore.refreshInterval }

  private func head(_ first: String, _ headers: [String]) -> [UInt8] {
    Array((([first] + headers).map { $0 + "\r\n" }.joined() + "\r\n").utf8)
  }
}

extension CopyStore.Failure {
  static var outage: Self { Self(couldRefresh: false, isForwarded: true, isOutage: true) }
  static var anonymous: Self { Self(couldRefresh: true, isForwarded: true, isOutage: false) }
  static var personal: Self { Self(couldRefresh: false, isForwarded: true, isOutage: false) }
}

func lastingCopy(_ text: String) -> Cache.Text {
  let memory = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: text.utf8.count)
  _ = memory.initialize(fromContentsOf: text.utf8)
  return Cache.Text(memory)
}

private func lasting(_ texts: [String]) -> UnsafeBufferPointer<Cache.Text> {
  let memory = UnsafeMutableBufferPointer<Cache.Text>.allocate(capacity: texts.count)
  _ = memory.initialize(fromContentsOf: texts.map(lastingCopy))
  return UnsafeBufferPointer(memory)
}
