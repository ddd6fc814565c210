// The decisions about callers from the network: connections, tokens, origins and routes.

import API
import APIModel
import AgentKit
import Primitives
import Settings
import Testing

@Suite struct AdmissionTests {
  private static let short = "sixteen-letters!"
  private static let long = String(repeating: "x", count: 32)

  private struct Desk {
    var check = TokenCheck()

    init() { _ = check.take([short, long].map { Array($0.utf8) }) }

    mutating func ask(_ token: String, from source: Int = 1, second: Int64 = 0) -> TokenCheck.Outcome {
      check.judge(
        "bearer  \(token)", from: IPAddress(v4: UInt32(source)), now: Instant(nanoseconds: 0) + .seconds(second))
    }
  }

  @Test func `guessing bars one source for a while, except with a long token`() {
    var desk = Desk()
    for guess in 0..<TokenCheck.maximumGuesses { #expect(desk.ask("\(guess)") == .wrong) }
    #expect(desk.ask(Self.short, second: 20) == .barred(seconds: 41))
    #expect(desk.ask(Self.long, second: 20) == .right)
    #expect(desk.ask(Self.short, from: 2, second: 20) == .right)
    #expect(desk.ask(Self.short, second: 60) == .right)
  }

  @Test func `a repeated outdated token is one guess`() {
    var desk = Desk()
    for _ in 0..<50 { #expect(desk.ask("outdated") == .wrong) }
    #expect(desk.ask(Self.short) == .right)
  }

  @Test func `sources beyond the table share one account`() {
    var desk = Desk()
    for source in 0..<TokenCheck.maximumSources + TokenCheck.maximumGuesses { _ = desk.ask("\(source)", from: source) }
    #expect(desk.ask("another", from: 9_999) == .barred(seconds: 61))
  }

  @Test func `the oldest connection without a token gives way, and never one with it`() {
    var book = ConnectionBook<Int>()
    let (share, all) = (ConnectionBook<Int>.maximumCountPerSource, ConnectionBook<Int>.maximumCount)
    for number in 0..<all { #expect(book.add(number, from: IPAddress(v4: UInt32(number / share))) == nil) }
    book.noteToken(on: 0)
    #expect(book.add(-1, from: IPAddress(v4: 1)) == share)
    #expect(book.add(-2, from: IPAddress(v4: 9)) == 1)
    for number in book.all { book.noteToken(on: number) }
    #expect(book.add(-3, from: IPAddress(v4: 9)) == -3)
    book.remove(0)
    #expect(book.add(-4, from: IPAddress(v4: 9)) == nil)
  }

  @Test(arguments: [
    ("LOCALHOST:1", true), ("127.0.0.2", true), ("[::1]:7780", true), ("localhost.example", false),
    ("127.0.0.1.example:80", false), ("0.0.0.0", false), ("[", false), ("", false),
  ])
  func `without TLS only loopback is a Host`(host: String, passes: Bool) {
    #expect((RequestOrigin(host: host).refusal(isSecure: false, isOrder: false) == nil) == passes)
    #expect(RequestOrigin(host: host).refusal(isSecure: true, isOrder: false) == nil)
  }

  @Test func `orders come from the own page or from no page`() {
    func passes(_ origin: String?, _ site: String? = nil) -> Bool {
      RequestOrigin(host: "lb:7780", origin: origin, fetchSite: site).refusal(isSecure: true, isOrder: true) == nil
    }
    #expect([passes(nil), passes("https://lb:7780"), passes("https://proxy", "same-origin")] == [true, true, true])
    #expect([passes("null"), passes("https://lb"), passes(nil, "same-site")] == [false, false, false])
  }

  @Test func `no setting opens an order, and no token opens a route of the socket`() {
    var api = Configuration.ofBareServer.api
    func statuses(hasToken: Bool) -> [Int] {
      let all: [RouteAccess] = [.open, .metrics, .view, .operate, .local, .root]
      return all.map { $0.refusalOnNetwork(hasToken: hasToken, api)?.status ?? 200 }
    }
    #expect(statuses(hasToken: false) == [200, 200, 401, 401, 401, 401])
    (api.view, api.metrics) = (.open, .token)
    #expect(statuses(hasToken: false) == [200, 401, 200, 401, 401, 401])
    #expect(statuses(hasToken: true) == [200, 200, 200, 200, 403, 403])
  }
}

@Suite struct `A read-only token` {
  @Test func `views, and changes nothing`() {
    var check = TokenCheck()
    _ = check.take([Array("write".utf8)], readOnly: [Array("read".utf8)])
    #expect(check.judge("Bearer read", from: .anyV4, now: Instant(nanoseconds: 1)) == .readOnly)
    let all: [RouteAccess] = [.metrics, .view, .operate, .local, .root]
    let api = Configuration.ofBareServer.api
    #expect(
      all.map { $0.refusalOnNetwork(hasToken: true, isReadOnly: true, api)?.status ?? 200 } == [
        200, 200, 403, 403, 403,
      ])
    let isRevoked = check.take([Array("write".utf8)])
    #expect(isRevoked)
  }
}
