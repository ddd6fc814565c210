// The formats of Route 53 and Cloudflare.

import Control
import DNSClient
import FoundationEssentials
import Primitives
import Testing
import WebAPI

@Suite("DNS providers") struct ProviderTests {
  private let www = WantedName("www.example.com", ttlSeconds: 30, target: .addresses([IPAddress("2001:db8::1")!]))

  @Test(
    "each partition of AWS has its own signing region",
    arguments: [
      ("https://route53.amazonaws.com", "us-east-1"), ("http://192.0.2.1:8080", "us-east-1"),
      ("https://route53.amazonaws.com.cn", "cn-northwest-1"),
      ("https://Route53.US-GOV.amazonaws.com:443/", "us-gov-west-1"),
      ("https://route53.amazonaws.eu", "eusc-de-east-1"),
    ])
  func signingRegion(endpoint: String, region: String) { #expect(Route53.signingRegion(of: endpoint) == region) }

  @Test("Route 53 gets the deletion of what was read, and then the creation") func change() throws {
    func set(_ type: String, _ value: String) -> String {
      "<ResourceRecordSet><Name>www.example.com.</Name><Type>\(type)</Type><TTL>30</TTL><ResourceRecords><ResourceRecord>"
        + "<Value>\(value)</Value></ResourceRecord></ResourceRecords></ResourceRecordSet>"
    }
    func change(_ sets: String...) throws -> RecordChange {
      RecordChange([www], found: try sets.map { RecordSet(try XMLElement(Array($0.utf8))) })
    }
    #expect(try change(set("AAAA", "2001:0DB8:0:0:0:0:0:1"), set("MX", "10 mail")).isEmpty)
    let (old, new) = (set("CNAME", "A&#38;B.example."), set("AAAA", "2001:db8::1"))
    let changes = "<Change><Action>DELETE</Action>\(old)</Change><Change><Action>CREATE</Action>\(new)</Change>"
    #expect(try change(old).xml == "<ChangeBatch><Changes>\(changes)</Changes></ChangeBatch>")
  }

  @Test(
    "errors have kinds, and quote no secret",
    arguments: [
      (
        400, "<ErrorResponse><Error><Code>Throttling</Code><Message>s3cret</Message></Error></ErrorResponse>",
        .throttled
      ),
      (400, "<ErrorResponse><Error><Code>PriorRequestNotComplete</Code></Error></ErrorResponse>", .busy),
      (400, "<InvalidChangeBatch><Messages><Message>not found</Message></Messages></InvalidChangeBatch>", .rejected),
      (200, "<html/>", .unavailable), (502, "", .unavailable), (200, "{}", .unavailable),
      (400, #"{"success":false,"errors":[{"code":6003,"message":"s3cret"}]}"#, .denied),
      (400, #"{"success":false,"errors":[{"code":81058,"message":"exists"}]}"#, .rejected),
    ] as [(Int, String, ProviderError.Kind)])
  func errors(_ status: Int, _ body: String, _ kind: ProviderError.Kind) throws {
    let response = WebResponse(status: status, body: Array(body.utf8))
    let error = try #require(throws: ProviderError.self) {
      if body.hasPrefix("{") { return try Cloudflare.check("reading", response, hiding: ["s3cret"]) }
      _ = try Route53.result(of: "GetChange", response, hiding: ["s3cret"])
    }
    #expect(error.kind == kind && !error.description.contains("s3cret"))
  }

  @Test("Cloudflare's records are patched, and stay proxied") func batch() throws {
    let page = """
      {"result_info": {"total_pages": 1}, "result": [
      {"id": "1", "name": "www.example.com", "type": "AAAA", "content": "2001:db8::2", "ttl": 1, "proxied": true, "comment": null},
      {"id": "2", "name": "www.example.com", "type": "A", "content": "192.0.2.1", "ttl": 1, "proxied": true},
      {"id": "3", "name": "www.example.com", "type": "MX", "content": "mail.example.com", "ttl": 1, "priority": 10}]}
      """
    let batch = CloudflareBatch([www], found: try Cloudflare.page(Array(page.utf8)).items)
    #expect(batch.deletes.map(\.id) == ["2"] && batch.patches.map(\.id) == ["1"] && batch.posts.isEmpty)
    #expect(batch.patches[0].proxied == true && CloudflareBatch([www], found: batch.patches).isEmpty)
    #expect(CloudflareBatch([www], found: []).posts.map(\.ttl) == [60])
  }

  @Test("Cloudflare's Unicode names become ASCII, and a new name gets its wildcard's proxy") func listing() throws {
    let page = """
      {"result_info": {"total_pages": 1}, "result": [{"id": "1", "name": "bücher.испытание"},
      {"id": "2", "name": "*.example.com", "type": "A", "content": "192.0.2.1", "ttl": 1, "proxied": true}]}
      """
    let found = try Cloudflare.page(Array(page.utf8)).items
    #expect(found[0].name == "xn--bcher-kva.xn--80akhbyknj4f")
    let batch = CloudflareBatch([www], found: found)
    #expect(batch.posts.map(\.proxied) == [true] && batch.deletes.isEmpty && batch.patches.isEmpty)
    var database = www
    database.servesHTTP = false
    let direct = CloudflareBatch([database], found: found).posts
    #expect(direct.map(\.proxied) == [false] && direct.map(\.ttl) == [60])
  }

  @Test("a drain waits for the minute in which Route 53 spreads a change") func cacheTime() {
    var dns = DNSConfiguration(site: "a", zone: "example.com", sites: [])
    let name = DNSConfiguration.Name(name: "www", fullName: "www", alias: "www")
    #expect(dns.cacheTime(of: name) == name.ttl)
    var provider = DNSProvider(.route53)
    provider.zones = ["example.com"]
    dns.update = DNSConfiguration.Update(provider)
    #expect(dns.cacheTime(of: name) == name.ttl + .seconds(60))
  }

  @Test("a name serves HTTP if a listener of its pools does") func webNames() {
    var dns = DNSConfiguration(site: "a", zone: "example.com", sites: [])
    for label in ["app", "tls", "db", "any"] {
      var name = DNSConfiguration.Name(name: label, fullName: label, alias: label)
      if label != "any" { name.requires = [Requirement(.pool(label, atLeast: 1))] }
      dns.names.append(name)
    }
    let listeners = [
      ListenerConfiguration(name: "db", mode: .tcp, bind: [Endpoint("0.0.0.0:5432")!], pool: "db"),
      ListenerConfiguration(name: "app", mode: .http, bind: [Endpoint("0.0.0.0:80")!], pool: "app"),
      ListenerConfiguration(name: "tls", mode: .tcp, bind: [Endpoint("0.0.0.0:443")!], pool: "tls"),
    ]
    #expect(dns.webNames(among: listeners) == ["app", "tls", "any"])
    #expect(dns.webNames(among: [listeners[0]]).isEmpty)
    dns.names[3].requires = [Requirement(.port(TransportPort(443)))]
    #expect(dns.webNames(among: []) == ["any"])
    dns.names[3].requires = [Requirement(.port(TransportPort(25)))]
    #expect(dns.webNames(among: listeners) == ["app", "tls"])
  }

  @Test("no damaged listing traps, yields broken XML, or costs a record of another type") func fuzzing() throws {
    let set =
      "<S><Name>www.example.com.</Name><Type>A</Type><TTL>9</TTL><ResourceRecords><ResourceRecord><Value>a&amp;b</Value>"
    let page = #"{"result_info":{"total_pages":1},"result":[{"id":"1","name":"www.example.com","type":"MX","ttl":1}]}"#
    var (random, parsed) = (SeededRandom(seed: 1), 0)
    for round in 0..<4_000 {
      var bytes = Array((round % 2 == 0 ? page : set + "</ResourceRecord></ResourceRecords></S>").utf8)
      let place = Int.random(in: bytes.indices, using: &random)
      bytes[place...place] = .init(repeating: .random(in: 0...255, using: &random), count: [0, 1, 30][round % 3])
      if let xml = try? XMLElement(bytes) {
        _ = try XMLElement(Array(RecordChange([www], found: [RecordSet(xml)]).xml.utf8))
        parsed += 1
      }
      if let page = try? Cloudflare.page(bytes) { #expect(CloudflareBatch([www], found: page.items).deletes.isEmpty) }
    }
    #expect(parsed > 50)
  }

  @Test("a truncated listing must name its next page") func truncation() throws {
    func next(_ isTruncated: Bool, _ marker: String) throws -> String? {
      let page = "<P><IsTruncated>\(isTruncated)</IsTruncated><NextMarker>\(marker)</NextMarker></P>"
      return try Route53.next("NextMarker", after: XMLElement(Array(page.utf8)))
    }
    #expect(try [next(true, "m"), next(false, "m")] == ["m", nil])
    #expect(throws: ProviderError.self) { try next(true, "") }
  }

  @Test(
    "a challenge must not hide a host from its wildcard",
    arguments: [
      ("git.", ["\\052."], true), ("a.b.", ["*."], true), ("git.", ["*.", "_acme-challenge.git."], true),
      ("git.", ["*.", "git."], false), ("git.", ["*.", "*.git."], false), ("a.b.", ["*.", "b."], false),
      ("", ["*."], false), ("git.", ["www."], false),
    ] as [(String, [String], Bool)])
  func wildcard(_ host: String, _ owners: [String], _ isRefused: Bool) {
    let record = ChallengeRecord(name: "_acme-challenge.\(host)example.com", zone: "example.com", value: "")
    let sets = owners.map { RecordSet($0 + "example.com", "A", ttl: 60, ["192.0.2.1"]) }
    let passed: Void? = try? Route53.checkWildcard(above: record) { _ in sets }
    #expect((passed == nil) == isRefused)
  }

  @Test("the journal of challenges keeps its format") func journal() throws {
    let sample = #"{"hosted":{"_0":{"kind":"cloudflare","zones":["example.com"],"ids":{},"secretFile":"/t"}}}"#
    let provider = try JSONDecoder().decode(DNSChallenge.Provider.self, from: Data(sample.utf8))
    #expect(provider.description == "cloudflare example.com" && provider.keyFile == "/t")
  }
}
