// Key files in their three forms, and the words for a server's reply to an update.

import Control
import DNSClient
import Primitives
import Testing

@Suite("Updates") struct UpdateTests {
  private static let secret = "//c2VjcmV0cw+w=="

  private static func key(_ text: String) throws -> TSIGKey { try TSIGKey(Array(text.utf8), path: "tsig.key") }

  private func job(_ name: String = "www.example.com", _ target: DNSConfiguration.Target = .host("Static.example.net."))
    throws -> UpdateJob
  {
    UpdateJob(
      name: name, ttlSeconds: 30, target: target, server: Endpoint("192.0.2.53:53")!, zone: "example.com",
      key: try Self.key("hmac-sha256:afloat:\(Self.secret)"), keyFile: "tsig.key")
  }

  @Test(
    "every form of a key file gives the same key",
    arguments: [
      "key \"afloat\" {\n\talgorithm hmac-sha256;\n\tsecret \"\(secret)\";\n};\n",
      "/* old\n key */ key Afloat.{secret \"\(secret)\"; // new\n algorithm HMAC-SHA256;};",
      "# hmac-sha256:afloat:\(secret)\nkey:\n  - id: afloat\n    algorithm: hmac-sha256\n    secret: \(secret)\n",
      "\u{feff}# ours\r\nhmac-sha256:afloat.:\(secret)\r\n",
    ])
  func forms(_ text: String) throws {
    let key = try Self.key(text)
    #expect([key.algorithm, key.name, key.secret] == ["hmac-sha256", "afloat", Self.secret])
  }

  @Test(
    "a wrong key file is refused without quoting it",
    arguments: [
      ("", "no TSIG key"), ("c2VjcmV0", "no TSIG key"), ("key a { secret", "no TSIG key"),
      ("hmac-md5:a:c2VjcmV0", "algorithm"), ("c2VjcmV0:a:hmac-sha256", "algorithm"),
      ("hmac-sha256:a..b:c2VjcmV0", "not a domain name"), ("hmac-sha256:a:c2VjcmV0x", "base64"),
      ("hmac-sha256:a:c2VjcmV0=", "base64"), ("hmac-sha256:a:YQ=9", "base64"), ("hmac-sha256:a:c2V-cmV0", "base64"),
      ("hmac-sha256:a:c2VjcmV0\nhmac-sha256:b:c2VjcmV0", "2 keys"),
    ])
  func refusals(_ text: String, _ words: String) throws {
    let fault = try #require(throws: DNSFault.self) { try Self.key(text) }
    #expect(fault.description.contains(words) && !fault.description.lowercased().contains("c2vjcmv0"))
  }

  @Test("an absent key file is named") func absentFile() {
    #expect(ZoneUpdate.faultOfKey(at: "/nonexistent/tsig.key")?.contains("/nonexistent/tsig.key") == true)
  }

  @Test("only a signed NOERROR is a success") func success() throws {
    var reply = DNSReply()
    #expect(try job().fault(of: .success(reply))?.contains("no valid signature") == true)
    reply.isVerified = true
    #expect(try job().fault(of: .success(reply)) == nil)
    #expect(try job().fault(of: .failure(DNSFault("timed out")))?.hasPrefix("no response from 192.0.2.53:53") == true)
  }

  @Test(
    "a signature's error goes before the reply's code",
    arguments: [(0, "NOTAUTH"), (16, "BADSIG"), (17, "BADKEY"), (18, "BADTIME")] as [(Int32, String)])
  func errors(_ number: Int32, _ name: String) throws {
    var reply = DNSReply(.notAuthoritative)
    reply.signatureError = DNSReply.Code(number)
    #expect(try job().fault(of: .success(reply))?.contains("answers \(name): ") == true)
  }

  @Test("a job that would only delete is not sent") func harmfulJobs() throws {
    #expect(try job().fault == nil)
    #expect(try job("example.com").fault?.contains("cannot be a CNAME") == true)
    #expect(try job("www.example.com", .addresses([])).fault != nil)
    #expect(try job("www.example.com", .host("a b")).fault != nil)
  }

  @Test("an ignored CNAME is a fault, and a refused look is none") func ignoredCNAME() throws {
    let job = try job()
    #expect(job.fault(ofLookAtCNAME: .success(DNSReply(isAuthoritative: true))) != nil)
    #expect(job.fault(ofLookAtCNAME: .success(DNSReply(isAuthoritative: true, answers: job.records))) == nil)
    #expect(job.fault(ofLookAtCNAME: .success(DNSReply(.refused))) == nil)
  }
}
