// The keys of last good copies, and the URLs of warm pages.

import Control
import Primitives
import Settings
import Testing

@Suite struct `The keys of cache` {
  private func file(_ route: String, balancer: String = "{}") -> String {
    """
    balancer: \(balancer)
    listeners: {web: {bind: ["*:80"], routes: [{\(route)}]}}
    pools: {app: {servers: {s1: "192.0.2.21:8080"}}}
    """
  }

  @Test func `have defaults that fit each other`() throws {
    let read = try parse(file("pool: app, cache: {last_good: 1m}", balancer: "{cache: {memory: 4MiB}}"))
    #expect(read.balancer.cache.largest == 256 << 10)
    #expect(read.listeners[0].routes[0].cache?.warmEvery == .seconds(30))
    #expect(try parse(file("pool: app, cache: no")).listeners[0].routes[0].cache == nil)
  }

  @Test(arguments: [
    ("pool: app, cache: yes, auth: {forward: {pool: app, path: /}}", "cannot be used with auth"),
    ("respond: {body: x}, cache: yes", "has no effect"),
    ("pool: app, cache: {ignore_cookies: [\"*\"]}", "the name of a cookie"),
    ("pool: app, cache: {ignore_headers: [Auth*]}", "identifies a user"),
    ("pool: app, cache: {ignore_query: [\"a[]\"]}", "utm_*"),
    ("pool: app, cache: {only: [blog]}", "/blog/*"),
    ("pool: app, cache: {warm: [www.example.org]}", "https://www.example.org/"),
    ("pool: app, cache: {last_good: 1m, warm_every: 1m}", "half of last_good"),
  ])
  func `refuse what cannot work or would leak`(_ route: String, _ words: String) {
    #expect(errors(file(route)).joined().contains(words))
  }

  @Test(
    arguments: [("{}", ["utm_*", "fbclid", "gclid"]), ("{ignore_query: []}", []), ("{ignore_query: mc_*}", ["mc_*"])]
      as [(String, [String])])
  func `replace the tracking parameters`(_ cache: String, _ names: [String]) throws {
    #expect(try parse(file("pool: app, cache: \(cache)")).listeners[0].routes[0].cache?.ignoreQuery == names)
  }

  @Test(arguments: [
    ("yes", 1), ("{warm: [\"http://a.example/\"]}", 1), ("{only: [/*]}", 0), ("{force: yes}", 0), ("no", 0),
  ])
  func `name the line that calls pages public`(_ cache: String, _ count: Int) throws {
    let read = try parse(file("pool: app, cache: \(cache)"))
    #expect(read.advice.count { $0.contains("cache.only") } == count && read.warnings == read.advice)
  }

  @Test func `refuse a largest response that crowds the others out`() {
    #expect(errors(file("pool: app", balancer: "{cache: {largest: 16MiB}}")).joined().contains("256MiB"))
  }

  @Test(
    arguments: [
      ("a.css", "/docs/a.css"), ("../a.css?x=/../y#z", "/a.css?x=/../y"), ("/ä b", "/%C3%A4%20b"),
      ("?v", "/docs/page?v"),
      ("//WWW.example.org:443", "/"), ("../../..", "/"), ("x\r\nHost: a", nil), ("data:image/png", nil),
      ("http://www.example.org/", nil), ("//www.example.org@evil.example/", nil), ("/a\r\nb", "/a%0D%0Ab"),
    ] as [(String, String?)])
  func `resolve links as a browser does, within one origin`(_ link: String, _ target: String?) {
    #expect(PageURL("https://www.example.org/docs/page?q")?.resolve(link)?.target == target)
  }
}
