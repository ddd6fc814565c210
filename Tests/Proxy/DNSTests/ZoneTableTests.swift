// Responses byte for byte, and queries that are broken in every way. integration/features/sites asks with real clients.

import DNS
import Primitives
import Testing

@Suite("The zone's answers") struct ZoneTableTests {
  private static let opt: [UInt8] = [0, 0, 41, 16, 0, 0, 0, 0, 0, 0, 0]
  private var table = ZoneTable(
    zone: "ha.example", servers: [("ns-a.ha.example", [IPAddress("192.0.2.1")!])],
    names: ["www.ha.example", "api.eu.ha.example"], negativeTTL: 30, until: Instant(nanoseconds: 10))

  init() {
    table.set("www.ha.example", to: .addresses([IPAddress("192.0.2.1")!], ttl: 30), until: Instant(nanoseconds: 10))
  }

  private func query(_ name: String, type: UInt8 = 1, extra: [[UInt8]] = []) -> [UInt8] {
    [0xab, 0xcd, 1, 0x20, 0, 1, 0, 0, 0, 0, 0, UInt8(extra.count)] + ZoneTable.encode(name) + [0, type, 0, 1]
      + extra.joined()
  }

  private func ask(_ query: [UInt8], by way: Response.Way = .datagram, now: Int64 = 0) -> (Response, [UInt8])? {
    var out = [UInt8](repeating: 0xee, count: Response.largestByteCount)
    let response = query.withUnsafeBufferPointer { query in
      out.withUnsafeMutableBufferPointer { table.respond(to: query, by: way, now: Instant(nanoseconds: now), into: $0) }
    }
    return response.map { ($0, Array(out.prefix($0.byteCount))) }
  }

  @Test("a challenge name has all TXT values, and exists without any") mutating func challenges() {
    let question = query("_ACME-challenge.ha.example", type: 16)
    #expect(ask(question)?.0.code == .noerror)
    table.challenges = [[65, 98]]
    #expect(ask(question)?.1.suffix(15) == [0xc0, 12, 0, 16, 0, 1, 0, 0, 0, 0, 0, 3, 2, 65, 98])
    table.challenges = Array(repeating: Array(repeating: 65, count: 43), count: 64)
    #expect(ask(question, by: .stream)?.1[7] == 64)
    #expect(ask(query("_acme-challengx.ha.example", type: 16))?.0.code == .nxdomain)
  }

  @Test("an address is answered with the question as it came") func golden() {
    let question = query("wWw.Ha.exAMple")
    let head: [UInt8] = [0xab, 0xcd, 0x85, 0, 0, 1, 0, 1, 0, 0, 0, 0]
    let record: [UInt8] = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4, 192, 0, 2, 1]
    #expect(ask(question)?.1 == head + Array(question[12...]) + record)
  }

  @Test(
    "each kind of name has its code and sections",
    arguments: [
      ("www.ha.example", 28, .noerror, [0, 1]), ("eu.ha.example", 1, .noerror, [0, 1]),
      ("ha.example", 1, .noerror, [0, 1]), ("ha.example", 2, .noerror, [1, 0]), ("ha.example", 255, .noerror, [1, 0]),
      ("x.www.ha.example", 1, .nxdomain, [0, 1]), ("example", 1, .refused, [0, 0]),
      ("x\u{2}ha.example", 1, .refused, [0, 0]), ("ha.example", 252, .refused, [0, 0]),
      ("api.eu.ha.example", 1, .noerror, [0, 0]),
    ] as [(String, UInt8, ResponseCode, [UInt8])])
  func kinds(_ name: String, _ type: UInt8, _ code: ResponseCode, _ counts: [UInt8]) throws {
    let (response, bytes) = try #require(ask(query(name, type: type)))
    #expect(response.code == code && [bytes[7], bytes[9]] == counts)
  }

  @Test("an answer ends with its order") func expiry() {
    #expect(ask(query("api.eu.ha.example"))?.1[2] == 0x87, "an undecided name sends the resolver to TCP")
    #expect(ask(query("api.eu.ha.example"), by: .stream)?.0.code == .servfail)
    let late = ask(query("www.ha.example"), now: 10)?.0
    #expect(late?.code == .servfail && late?.isUndecided == false)
  }

  @Test("a cut query is a format error, and a fragment or a response gets nothing") func broken() {
    let whole = query("www.ha.example", extra: [Self.opt])
    for count in whole.indices { #expect(ask(Array(whole[..<count]))?.0.code == (count < 12 ? nil : .formerr)) }
    #expect(ask(query("www.ha.example", extra: [Self.opt, Self.opt]))?.0.code == .formerr)
    #expect(ask(Array(whole[..<12]) + [0xc0, 12, 0, 1, 0, 1])?.0.code == .formerr)
    #expect(ask(ask(whole)?.1 ?? whole) == nil)
  }

  @Test("a response beyond the client's size is truncated, and whole over TCP") mutating func truncation() {
    let long = Array(repeating: String(repeating: "a", count: 59), count: 4).joined(separator: ".")
    table = ZoneTable(
      zone: "ha.example", servers: [("ns.ha.example", [])], names: ["\(long).ha.example"], negativeTTL: 1,
      until: .distantFuture)
    table.set("\(long).ha.example", to: .alias(ZoneTable.encode("\(long).example"), ttl: 1), until: .distantFuture)
    let question = query("\(long).ha.example")
    #expect(ask(question).map { [$0.1[2] & 2, $0.1[7]] } == [2, 0])
    #expect(ask(question, by: .stream).map { [$0.1[2] & 2, $0.1[7]] } == [0, 1])
    #expect(ask(query("\(long).ha.example", extra: [Self.opt]))?.1[7] == 1)
  }

  @Test("a network gets its rate, and every second further question is truncated") func limit() {
    var limiter = ResponseLimiter(key: 1)
    func judge(_ source: String, _ seconds: Int64) -> ResponseLimiter.Verdict {
      limiter.judge(IPAddress(source)!, perSecond: 10, now: Instant(nanoseconds: seconds * 1_000_000_000))
    }
    let verdicts = (1...14).map { judge("192.0.2.\($0)", 5) }
    #expect(verdicts == Array(repeating: .answer, count: 10) + [.truncate, .drop, .truncate, .drop])
    #expect(judge("198.51.100.1", 5) == .answer && judge("192.0.2.1", 6) == .answer)
  }
}
