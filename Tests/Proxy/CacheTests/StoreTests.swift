// The store's memory, its eviction, and the races between captures and deletions.

import Cache
import HTTP1
import Primitives
import Testing

@Suite struct `The store of copies` {
  private let memory = 256 << 10
  private let page = String(repeating: "x", count: 10_000)

  @Test func `refreshes a copy only every few seconds, and serves it for its lifetime`() {
    let bench = Bench()
    bench.respond(with: ["Age: 100"], body: "first")
    bench.respond(body: "second")
    #expect(bench.body() == "first")
    bench.awaitRefresh()
    #expect(bench.copy()?.age(at: bench.now) == 105)
    bench.respond(body: "third")
    #expect(bench.body() == "third")
    bench.now = bench.now + bench.rule.lifetime + .seconds(1)
    #expect(bench.body() == nil)
  }

  @Test func `stays within its memory under a crawl, and keeps the pages that people visit`() {
    let bench = Bench(memory: memory)
    for number in 0..<20 { bench.respond("/visited/\(number % 10)", body: page) }
    for number in 0..<300 {
      #expect(bench.respond("/crawled/\(number)", body: page, isChunked: number % 2 == 0) == nil)
      #expect(bench.store.byteCount <= memory)
    }
    #expect((0..<10).allSatisfy { bench.body("/visited/\($0)") == page })
    #expect(bench.body("/crawled/299") == page && bench.body("/crawled/0") == nil)
  }

  @Test func `counts unfinished captures and the copies of slow readers, and gets all memory back`() {
    let bench = Bench(memory: memory)
    bench.respond("/read", body: page)
    var reader = bench.copy("/read")
    var captures: [Capture] = []
    let reasons = (0..<40).map { bench.respond("/\($0)", body: page) { captures.append($0) } }
    #expect(reasons.last == Skip.full.words && bench.store.byteCount <= memory)
    bench.store.purge(now: bench.now) { _ in true }
    #expect(captures.allSatisfy { $0.finish() == nil })
    captures = []
    #expect(bench.store.byteCount > page.count && reader?.body.count == page.count)
    reader = nil
    #expect(bench.store.byteCount == 0 && bench.store.copyCount == 0)
  }

  @Test func `leaves nothing of a response that is too large or cut off`() {
    let bench = Bench(memory: memory)
    for isChunked in [false, true] {
      #expect(bench.respond(body: page + page, isChunked: isChunked) == Skip.tooLarge.words)
    }
    bench.respond(body: page) { _ in }
    #expect(bench.store.byteCount == 0 && bench.body() == nil)
  }

  @Test func `lets no slow capture undo a deletion or a later response`() {
    let bench = Bench()
    var slow: Capture?
    bench.respond(body: "slow") { slow = $0 }
    bench.respond(status: 404)
    #expect(slow?.finish() == nil && bench.body() == nil)
    bench.respond(body: "slow") { slow = $0 }
    bench.awaitRefresh()
    bench.respond(body: "later")
    #expect(slow?.finish() == nil && bench.body() == "later")
  }

  @Test func `refuses a response whose request began before a deletion`() {
    let bench = Bench()
    bench.respond(status: 404)
    bench.delay = .seconds(1)
    bench.respond()
    #expect(bench.body() == nil)
  }

  @Test func `prefers the copy of the client's own pool, and deletes those of all pools`() {
    let bench = Bench()
    bench.respond(body: "main")
    bench.pool = 2
    #expect(bench.body() == "main")
    bench.respond(body: "canary")
    #expect(bench.body() == "canary" && bench.store.copyCount == 2)
    bench.respond(status: 404)
    #expect(bench.store.copyCount == 0)
  }

  @Test(
    arguments: [
      ([], ["ETag: W/\"a\""], true), ([], ["ETag: \"b\""], false), (["If-Modified-Since: then"], [], true),
      (["If-Modified-Since: later"], [], false), (["If-Modified-Since: then", "If-None-Match: \"b\""], [], false),
    ] as [([String], [String], Bool)])
  func `renews a copy that a 304 confirms`(_ request: [String], _ response: [String], _ isRenewed: Bool) {
    let bench = Bench()
    bench.respond(with: ["ETag: \"a\"", "Last-Modified: then"])
    bench.now = bench.now + bench.rule.lifetime
    bench.respond(to: request, status: 304, with: response)
    #expect((bench.body() != nil) == isRenewed)
  }

  @Test func `keeps a copy that visitors depend on when the server refuses one client`() {
    let bench = Bench()
    bench.respond()
    #expect(bench.body() != nil)
    bench.respond(status: 403)
    #expect(bench.body() != nil)
    bench.now = bench.now + .seconds(60)
    bench.respond(status: 403)
    #expect(bench.body() == nil)
  }

  @Test func `keeps each media type of a page that depends on Accept without Vary`() {
    let bench = Bench()
    let (browser, script) = (["Accept: text/html,application/xml;q=0.9,*/*;q=0.8"], ["Accept: application/json"])
    bench.respond(to: script, with: ["Content-Type: application/json"], body: "data")
    bench.respond(to: browser, with: ["Content-Type: text/html; charset=utf-8"], body: "page")
    bench.awaitRefresh()
    bench.respond(to: ["Accept: text/html, application/json"], with: ["Content-Type: application/json"], body: "more")
    bench.respond(to: ["Accept: application/xml"], with: ["Content-Type: application/xml"], body: "feed")
    #expect([browser, script, [], ["Accept: */*"]].map { bench.body(for: $0) } == ["page", "more", "page", "page"])
    bench.respond(to: browser, with: ["Content-Type: application/pdf"], body: "changed")
    #expect(bench.body(for: ["Accept: text/html"]) == "changed")
  }

  @Test func `keeps eight variants, and drops them when Vary changes`() {
    let bench = Bench()
    for number in 0..<9 { bench.respond(to: ["Accept: \(number)"], with: ["Vary: Accept"]) }
    #expect(bench.store.copyCount == 8 && bench.body(for: ["Accept: 0"]) == nil)
    bench.respond(with: ["Vary: Origin"])
    #expect(bench.store.copyCount == 1)
  }

  @Test(arguments: [
    ("www.example.org", "/a", ["/ab", "/a/b"]), ("www.example.org", "/%61?x", ["/a", "/ab", "/a/b"]),
    ("www.example.org", "/a/*", ["/a", "/a?x", "/ab"]), ("www.example.org", "/*", []),
    ("www.example.com", "/*", ["/a", "/a?x", "/ab", "/a/b"]), ("public.example", "/a*", ["/a", "/a?x", "/ab", "/a/b"]),
  ])
  func `purges by URL`(_ host: String, _ target: String, _ left: [String]) {
    let (bench, all) = (Bench(), ["/a", "/a?x", "/ab", "/a/b"])
    for target in all { bench.respond(target) }
    bench.respond("/a", to: ["X-Forwarded-Host: Public.example:8443"])
    bench.store.purge(now: bench.now) { $0.isCovered(host: lastingCopy(host), target: lastingCopy(target)) }
    #expect(all.filter { bench.body($0) != nil } == left)
    if host == "public.example" { #expect(bench.store.copyCount == all.count) }
  }
}
