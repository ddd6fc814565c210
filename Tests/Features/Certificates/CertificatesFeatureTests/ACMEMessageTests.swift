// Messages about certificates on the agents' channel.

import ACME
import AgentKit
import Control
import Primitives
import Settings
import Testing

@testable import CertificatesFeature

@Suite("ACME on the channel") struct ACMEMessageTests {
  @Test func `only a report that differs from the peer's last one is news`() throws {
    let (peer, now): (NodeName, Instant) = (try #require(NodeName("n2")), Instant(nanoseconds: 0))
    let lacking = CertificateGaps.Report(missing: [.init(listener: "web", name: "example.com")])
    var gaps = CertificateGaps()
    let news: [Bool] = [lacking, lacking, CertificateGaps.Report()].map { gaps.receive($0, from: peer, now: now) }
    #expect(news == [true, false, true])
  }

  @Test("reports with the longest names and causes fit their frames") func fits() throws {
    let node = try #require(NodeName(String(repeating: "n", count: 63)))
    let cause = String(repeating: "x", count: 5_000)
    var schedule = RenewalSchedule(node: node, isStarting: false, now: 0)
    let names = (100..<130).map { ("\($0)" + cause.prefix(250), NameTerms(directory: .max, digest: .max)) }
    _ = schedule.configure(Dictionary(uniqueKeysWithValues: names), voters: [node])
    schedule.setConnected([node], now: 0)
    for now: Seconds in 0..<300 {
      for case .start(let work, let name) in schedule.step(now: now) {
        schedule.finish(name, work == .probe ? .probed(fault: cause) : .failed(OrderFailure(cause)), now: now)
      }
    }
    let effects = schedule.receive(.ask, from: node, now: 300)
    #expect(schedule.attempts.count == 30 && effects.count == 2)
    for case .send(let message, _) in effects {
      #expect(try ChannelFrame.frame(of: ACMEKeeper.Message.acme(message)) != nil)
    }
  }
}

@Suite struct `A report on missing certificates` {
  /// Release 0.3.0 drops a report that does not decode as this.
  private enum Released: Decodable {
    struct Report: Decodable {
      var missing, offered: [CertificateGaps.Item]
      var eligibleVIPs: [String]
    }
    case certificateGaps(Report)
  }

  @Test func `is readable by the previous release`() throws {
    let text = """
      listeners:
        web:
          bind: ["*:443"]
          tls: {certificates: /certificates}
          routes: [{match: {host: www.example.org}, respond: {status: 204}}]
      """
    var gaps = CertificateGaps()
    let listeners = try Configuration.parse(Array(text.utf8), file: "/t.yaml").listeners
    gaps.coverage = CertificateCoverage([], listeners: listeners, refusedNames: [:])
    let report = gaps.step(voters: [], now: Instant(nanoseconds: 0))
    let bytes = try MessageCoding.encode(CertificateGaps.Message.certificateGaps(#require(report)))
    switch try MessageCoding.decode(Released.self, from: bytes) {
    case .certificateGaps(let read): #expect(read.missing.map(\.name) == ["www.example.org"])
    }
  }
}
