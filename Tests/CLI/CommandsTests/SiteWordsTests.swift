// Sites and their names on the screen: `afloat dns`, and the lines in `status` and `check`.

import APIModel
import ArgumentParser
import Commands
import Control
import Primitives
import Testing

@Suite("Words about sites") struct SiteWordsTests {
  private let views = Views(style: Style(isColoured: false), now: APITime(unixNanoseconds: 0))

  /// Berlin's pool is down, so Helsinki has the name.
  private var dns: APIDNS = {
    var dns = APIDNS(zone: "ha.example.com", site: "berlin", whenSplit: "serve")
    dns.speaker = "n1"
    dns.sites = [
      .init(name: "berlin", addresses: ["203.0.113.10"]), .init(name: "helsinki", addresses: ["198.51.100.10"]),
    ]
    dns.sites[0].state = .here
    (dns.sites[1].state, dns.sites[1].rttMilliseconds) = (.heard, 24.3)
    var name = APIDNS.Name(name: "www", fullName: "www.ha.example.com")
    (name.state, name.site, name.answer, name.ttlSeconds) = (.served, "helsinki", ["198.51.100.10"], 30)
    (name.reason, name.forwardedTo) = ("berlin is unfit", "helsinki")
    name.candidates = [.init(site: "berlin", health: .unfit), .init(site: "helsinki", health: .fit)]
    name.candidates[0].cause = "pool app has no server"
    name.candidates[1].active = true
    dns.names = [name]
    return dns
  }()

  @Test("the tables show the answer, the candidates and the sites") func tables() {
    #expect(
      views.dns(dns) == """
        DEGRADED: berlin is unhealthy
        DNS zone ha.example.com, when_split serve, seen from berlin (represented by n1)

        NAME                SITE      ANSWER          TTL  REASON
        www.ha.example.com  helsinki  198.51.100.10  30 s  berlin is unfit
        forwarding the clients of www.ha.example.com to helsinki

        NAME  CANDIDATE          HEALTH     FAILBACK  CAUSE
        www   berlin             unhealthy  -         pool app has no server
              helsinki (active)  healthy    -         -

        SITE      ADDRESSES      STATE      ROUND TRIP  ERROR
        berlin    203.0.113.10   here                -  -
        helsinki  198.51.100.10  reachable     24.3 ms  -

        """)
    #expect(views.siteSummary(dns) == "sites: berlin here, helsinki reachable; www: helsinki (see afloat dns)\n")
  }

  @Test(
    "a name without a fit site is a trouble", arguments: [APIDNS.Name.State.waiting, .unknown, .lastResort, .allDown])
  mutating func unserved(_ state: APIDNS.Name.State) {
    dns.names[0].state = state
    #expect(Views.troubles(of: dns).count { $0.hasPrefix("www.ha.example.com") } == 1)
  }

  @Test("waits, silence and failed updates are shown") mutating func details() {
    dns.names[0].candidates[0].failbackMilliseconds = 540_000
    (dns.sites[1].state, dns.sites[1].lastHeardMilliseconds) = (.silent, 12_400)
    dns.updates = APIDNS.Updates(server: "192.0.2.53:53")
    dns.updates?.fault = "REFUSED\u{1b}"
    let text = views.dns(dns)
    #expect(text.hasPrefix("DEGRADED: helsinki is unreachable; berlin is unhealthy; DNS updates are failing\n"))
    for words in ["in 9 m", "unreachable, last seen 12 s ago", "failing: REFUSED\u{fffd}"] {
      #expect(text.contains(words))
    }
    #expect(views.siteSummary(dns).contains("DNS updates are failing"))
  }

  @Test("check says where the zone is answered") func summary() {
    let address = IPAddress("203.0.113.10")!
    var dns = DNSConfiguration(
      site: "berlin", zone: "ha.example.com", sites: [.init(name: "berlin", addresses: [address])])
    dns.localAddresses = [address]
    let lines = ConfigurationSummary.lines(of: dns)
    #expect(lines.first == "sites: berlin (here, 203.0.113.10)")
    #expect(lines.last == "dns ha.example.com: answers on 203.0.113.10:53")
  }

  @Test("setup refuses a resolver that is no address") func resolver() {
    #expect(throws: (any Error).self) { try AfloatCommand.parseAsRoot(["dns", "setup", "--resolver", "dns.example"]) }
  }
}
