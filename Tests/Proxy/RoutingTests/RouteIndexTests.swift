// The index of routes against the plain search.

import HTTP1
import Patterns
import Primitives
import Routing
import Testing

@Suite("The index of routes") struct RouteIndexTests {
  /// Few labels and segments, so that routes and requests meet often.
  private struct Maker {
    var random: SeededRandom

    mutating func pick(_ words: [String]) -> String { words[Int(random.below(UInt64(words.count)))] }

    mutating func words(_ words: [String], upTo count: UInt64) -> [String] {
      let deep = random.chance(1, in: 20) ? Array(repeating: "a", count: 14) : []
      return deep + (0...random.below(count)).map { _ in pick(words) }
    }

    mutating func host() -> String { words(["a", "b", "ab"], upTo: 3).reversed().joined(separator: ".") }

    mutating func path() -> String {
      if random.chance(1, in: 10) { return "/" }
      return "/" + words(["a", "b", "ab", "A", "x.php"], upTo: 3).joined(separator: "/") + pick(["", "", "/"])
    }

    mutating func conditions() -> [RouteCondition] {
      let most: UInt64 = random.chance(1, in: 20) ? 80 : 2
      var all: [RouteCondition] = []
      if random.chance(1, in: 4) { all.append(.method(kept(texts: [pick(["GET", "POST"])]))) }
      if random.chance(3, in: 4) {
        let rules = (0...random.below(most)).map { _ in
          let isWildcard = random.chance(1, in: 3)
          return HostRule(name: kept((isWildcard ? pick([".", ".", ""]) : "") + host()), isWildcard: isWildcard)
        }
        all.append(.host(kept(rules)))
      }
      if random.chance(1, in: 4) { all.append(.path(kept(texts: (0...random.below(most)).map { _ in path() }))) }
      if random.chance(1, in: 2) { all.append(.pathPrefix(kept(texts: (0...random.below(most)).map { _ in path() }))) }
      if random.chance(1, in: 6) { all.append(.field(name: kept("x-role"), values: kept(texts: []))) }
      return all
    }

    mutating func match() -> RouteMatch {
      RouteMatch(conditions: kept(conditions()), exceptions: kept(random.chance(1, in: 5) ? conditions() : []))
    }

    mutating func request() -> Parsed? {
      let name = random.chance(1, in: 4) ? host().uppercased() : host()
      return Parsed(
        target: path() + pick(["", "", "?q", "/../b", "%2Fa", "//a"]), host: name + pick(["", "", ".", ":81"]),
        method: pick(["GET", "POST"]), fields: pick(["", "X-Role: 1\r\n", "X-Role: 1\r\nConnection: x-role\r\n"]))
    }
  }

  private func index(_ matches: [RouteMatch]) -> RouteIndex { RouteIndex(matches) { (kept($0), kept($1)) } }

  private func request(_ parsed: Parsed?) throws -> RouteRequest {
    let parsed = try #require(parsed)
    return RouteRequest(
      parsed.head, of: parsed.bytes, scratch: parsed.scratch, path: try #require(parsed.path), host: parsed.host,
      source: .anyV4)
  }

  @Test(
    "it finds the routes of the plain search in their order, for every reading of a path", arguments: UInt64(0)..<20)
  func sameRoutes(seed: UInt64) throws {
    var maker = Maker(random: SeededRandom(seed: seed))
    let matches = (0..<(3 + 4 * seed)).map { _ in maker.match() }
    let (index, matcher) = (index(matches), PatternMatcher())
    let area = UnsafeMutablePointer<UInt8>.allocate(capacity: 1024)
    defer {
      matcher.deallocate()
      area.deallocate()
    }
    for _ in 0..<40 {
      let made = maker.request()
      let parsed = try #require(made)
      // The balancer refuses a path such as //../b before it looks for a route.
      if parsed.path == nil { continue }
      let request = try request(parsed)
      var (whole, stem) = (request, request)
      whole.path.text = PathReading.lenient.read(request.path.text, into: area) ?? request.path.text
      stem.path.text = PathReading.stem(of: whole.path.text) ?? whole.path.text
      func compare(_ found: RouteCandidates, _ readings: RouteRequest...) {
        func holds(_ place: Int) -> Bool {
          readings.contains {
            matches[place].verdict(on: $0, matcher) != .differs || matches[place].matchesHiddenField(of: $0, matcher)
          }
        }
        #expect(found.filter(holds) == matches.indices.filter(holds))
      }
      var found = index.candidates(for: request)
      compare(found, request)
      compare(index.candidates(for: whole), whole, stem)
      index.addCandidates(for: whole, to: &found)
      compare(found, request, whole, stem)

      let name = Array(maker.host().utf8)
      func takesName(_ place: Int) -> Bool { matches[place].holds(source: .anyV4, name: name) }
      #expect(index.candidates(forName: kept(name)).filter(takesName) == matches.indices.filter(takesName))
    }
  }

  @Test("among thousands of hosts and prefixes, a request tries only its own routes") func fewCandidates() throws {
    func match(_ conditions: RouteCondition...) -> RouteMatch {
      RouteMatch(conditions: kept(conditions), exceptions: kept([RouteCondition]()))
    }
    let matches = (0..<1000).flatMap { number in
      let host = RouteCondition.host(kept([HostRule(name: kept(".s\(number).example.org"), isWildcard: true)]))
      return [
        match(host, .pathPrefix(kept(texts: ["/api"]))), match(.pathPrefix(kept(texts: ["/p/\(number)/"]))),
        match(host),
      ]
    }
    let index = index(matches + [match()])
    func places(_ host: String, _ target: String) throws -> [Int] {
      Array(index.candidates(for: try request(Parsed(target: target, host: host))))
    }
    #expect(try places("www.s700.example.org", "/api/x") == [2100, 2102, 3000])
    #expect(try places("www.s700.example.org", "/p/5/x") == [16, 2102, 3000])
    #expect(try places("example.org", "/p") == [3000])
  }
}
