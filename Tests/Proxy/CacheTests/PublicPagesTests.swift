// A copy needs somebody who has called its page public: the response, or the operator.

import Cache
import Testing

private let date = "Date: Wed, 06 Jan 2027 12:00:00 GMT"
private let later = "Expires: Wed, 06 Jan 2027 12:00:01 GMT"

@Suite struct `A page is public` {
  @Test(arguments: [
    ["Cache-Control: PUBLIC"], ["Cache-Control: public, max-age=0"], ["Cache-Control: max-age=1"],
    ["Cache-Control: stale-if-error=60"], ["CDN-Cache-Control: max-age=60"], [date, later],
  ])
  func `if its response says so, or has a lifetime`(_ headers: [String]) {
    let bench = Bench(only: [])
    #expect(bench.respond("/a", with: headers) == nil && bench.body("/a") == "page")
  }

  @Test(arguments: [
    [], ["ETag: \"a\"", "Last-Modified: Wed, 06 Jan 2027 11:00:00 GMT"], ["Cache-Control: max-age=0"],
    ["Cache-Control: max-age=soon"], ["Cache-Control: not-public, public=no"],
    ["Surrogate-Control: a=\"b, public, c\""],
    [date, "Expires: 0"], [date, "Expires: Wed, 06 Jan 2027 12:00:00 GMT"], [later],
    [date, later, "Cache-Control: max-age=0"],
  ])
  func `by no other header`(_ headers: [String]) {
    let bench = Bench(only: [])
    #expect(bench.respond("/a", with: headers)?.contains("cache.only") == true && bench.body("/a") == nil)
  }

  @Test func `by only, by force, and as the start page without a query`() {
    for (bench, target, isKept) in [
      (Bench(only: ["/a"]), "/a", true), (Bench(isForced: true, only: []), "/a", true), (Bench(only: []), "/", true),
      (Bench(only: []), "/?token=a", false), (Bench(only: []), "//", false),
    ] {
      bench.respond(target)
      #expect((bench.body(target) != nil) == isKept, "\(target)")
    }
  }

  @Test(arguments: [true, false]) func `for all its visitors if it is warm, but not after a question`(isListed: Bool) {
    let bench = Bench(only: [])
    (bench.isWarming, bench.isListed) = (true, isListed)
    bench.respond("/a", with: isListed ? [] : ["Cache-Control: public"], body: "fetched")
    (bench.isWarming, bench.isListed) = (false, false)
    bench.awaitRefresh()
    bench.respond("/a", body: "visited")
    #expect(bench.body("/a") == (isListed ? "visited" : "fetched"))
  }

  @Test func `no longer after a permanent redirect that does not say so`() {
    let bench = Bench(only: [])
    bench.respond("/a", with: ["Cache-Control: public"])
    bench.respond("/a", status: 301)
    #expect(bench.body("/a") == nil)
  }
}
