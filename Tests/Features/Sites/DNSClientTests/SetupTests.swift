// The checks of `afloat dns setup` against a pretended DNS, in which each test breaks one thing.

import Control
import DNSClient
import Primitives
import Testing

@Suite("Setup of a zone") struct SetupTests {
  private static let berlin = IPAddress("203.0.113.10")!
  private static let helsinki = IPAddress("198.51.100.10")!
  private static let parent = Endpoint("192.0.2.53:53")!
  private static let resolver = Endpoint("192.0.2.1:53")!
  private static let zone = "ha.eu.example.com"

  private var dns: DNSConfiguration = {
    var dns = DNSConfiguration(
      site: "berlin", zone: zone,
      sites: [.init(name: "berlin", addresses: [berlin]), .init(name: "helsinki", addresses: [helsinki])])
    dns.names = [.init(name: "www", fullName: "www.\(zone)", alias: "www.example.com")]
    dns.names[0].bare = ["example.com"]
    return dns
  }()

  private func healthyReply(_ question: DNSQuestion) -> DNSReply {
    let pasted = SetupPlan(dns).records
    var reply = DNSReply(isAuthoritative: question.way != .resolver)
    if question.type == .soa {
      reply.answers = [DNSRecord(question.name, .soa, "")]
    } else if question.server == Self.parent, question.type == .ns {
      reply.isAuthoritative = false
      reply.authority = pasted.filter { $0.type == .ns }
      reply.additional = pasted.filter { $0.name.hasPrefix("ns-") }
    } else {
      let all =
        pasted + [
          DNSRecord("example.com", .ns, "a.example.net"), DNSRecord("a.example.net", Self.parent.address),
          DNSRecord("www.\(Self.zone)", Self.berlin),
        ]
      let link = all.filter { $0.name == question.name && $0.type == .cname }
      reply.answers = link + all.filter { $0.name == (link.first?.value ?? question.name) && $0.type == question.type }
    }
    return reply
  }

  private func findings(_ change: (DNSQuestion, inout DNSReply) throws -> Void = { _, _ in }) -> [SetupFinding] {
    let facts = SetupFacts(SetupPlan(dns), resolvers: [Self.resolver]) { questions in
      questions.map { question in
        var reply = healthyReply(question)
        do { try change(question, &reply) } catch { return .failure(error as! DNSFault) }
        return .success(reply)
      }
    }
    return SetupJudge.findings(SetupPlan(dns), facts)
  }

  private func expectProblem(_ words: String, _ change: (DNSQuestion, inout DNSReply) throws -> Void) {
    let problems = findings(change).filter { $0.level == .problem }
    #expect(problems.count == 1 && problems[0].message.contains(words) && problems[0].remedy != nil, "\(problems)")
  }

  @Test("a right setup passes, also two labels below its parent") func right() {
    #expect(findings().map(\.level) == Array(repeating: .ok, count: 6))
    #expect(findings().first?.message.hasPrefix("example.com delegates") == true)
  }

  @Test("without a delegation, the resolver is not asked for the names") func undelegated() {
    expectProblem("does not delegate") { question, reply in
      #expect(question.way != .resolver || !question.name.hasPrefix("www"))
      if question.server == Self.parent { reply = DNSReply(.noSuchName, isAuthoritative: true) }
    }
  }

  @Test("each fault of the delegation is named") func delegation() {
    expectProblem("to ns-berlin") { _, reply in reply.authority = Array(reply.authority.prefix(1)) }
    expectProblem("no glue record for ns-helsinki") { _, reply in reply.additional = Array(reply.additional.prefix(1)) }
    expectProblem("DS record") { if $0.type == .ds { $1.answers = [DNSRecord(Self.zone, .ds, "1 13 2 00")] } }
    expectProblem("REFUSED") { if $0.server == Self.parent { $1 = DNSReply(.refused) } }
    expectProblem("itself") {
      if $0.server == Self.parent { $1 = DNSReply(isAuthoritative: true, answers: $1.authority) }
    }
  }

  @Test("a site must answer with authority over both transports") func sites() {
    expectProblem("helsinki at 198.51.100.10 does not answer over TCP") { question, _ in
      if question.server.address == Self.helsinki, question.way == .tcp { throw DNSFault("timed out") }
    }
    expectProblem("over UDP, without the SOA") {
      if $0.server.address == Self.berlin, $0.way == .udp { $1.isAuthoritative = false }
    }
  }

  @Test("the sites must have every name, and agree on it") func agreement() {
    func isLookup(_ question: DNSQuestion) -> Bool { question.server.address == Self.helsinki && question.type == .a }
    expectProblem("disagree") { if isLookup($0) { $1.answers = [DNSRecord($0.name, Self.helsinki)] } }
    expectProblem("helsinki has no answer") { if isLookup($0) { $1 = DNSReply(.noSuchName, isAuthoritative: true) } }
  }

  @Test("a machine without IPv6 does not blame the site") mutating func withoutIPv6() {
    dns.sites[0].addresses.append(IPAddress("2001:db8::10")!)
    let found = findings { question, _ in
      if question.server.address.family == .v6 { throw DNSFault("network is unreachable", lacksRoute: true) }
    }
    #expect(found.map(\.level).filter { $0 != .ok } == [.note])
  }

  @Test("names, aliases and bare domains must lead to the sites") func names() {
    let stranger = IPAddress("192.0.2.99")!
    expectProblem("not a site's address") {
      if $0.name == "www.\(Self.zone)" { $1.answers = [DNSRecord($0.name, stranger)] }
    }
    expectProblem("not fail over") {
      if $0.name == "www.example.com" { $1.answers = [DNSRecord($0.name, Self.berlin)] }
    }
    expectProblem("points to old.example.net") {
      guard $0.name == "www.example.com" else { return }
      $1.answers = [DNSRecord($0.name, .cname, "old.example.net"), DNSRecord("old.example.net", stranger)]
    }
    expectProblem("a.example.net still has an address") {
      if $0.name == "www.example.com", $0.server == Self.parent { $1.answers = [DNSRecord($0.name, stranger)] }
    }
    expectProblem("example.com resolves") { if $0.name == "example.com", $0.type == .a { $1.answers.removeLast() } }
    expectProblem("the resolver") { question, _ in if question.way == .resolver { throw DNSFault("timed out") } }
  }

  @Test("the last resort must resolve before it is needed") mutating func lastResort() {
    dns.names[0].lastResort = .host("a.example.net")
    #expect(findings().allSatisfy { $0.level == .ok })
    dns.names[0].lastResort = .host("gone.example.net")
    expectProblem("gone.example.net, the `last_resort` host") { _, _ in }
  }

  @Test("updates need no delegation, but an authoritative server") mutating func updates() {
    dns.update = .init(server: Self.parent, zone: "example.com", keyFile: "tsig.key")
    #expect(SetupPlan(dns).records.map(\.type) == [.cname, .a, .a])
    #expect(findings().allSatisfy { $0.level == .ok })
    expectProblem("not authoritative") { if $0.type == .soa { $1 = DNSReply(.refused) } }
    expectProblem("returned no record for") { if $0.way == .udp { $1 = DNSReply(.noSuchName, isAuthoritative: true) } }
  }

  @Test("resolv.conf gives its name servers, or this machine") func resolvers() {
    #expect(SetupFacts.resolvers(in: "# nameserver 192.0.2.9\r\nnameserver\t192.0.2.1 # ours\r\n") == [Self.resolver])
    #expect(SetupFacts.resolvers(in: "search example.com").map(\.description) == ["127.0.0.1:53"])
  }
}
