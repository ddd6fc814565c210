// The metrics of sites and of the name server.

internal import APIModel
internal import AgentKit
internal import Control

extension MetricsText {
  mutating func sites(_ dns: APIDNS?) {
    guard let dns else { return }
    let others = dns.sites.filter { $0.state != .here }
    each(
      "site_up", .gauge, "1 while the site or witness responds on the inter-site link.", others, { [("site", $0.name)] }
    ) {
      $0.state == .heard || $0.state == .suspect ? 1 : 0
    }
    let measured = others.filter { $0.rttMilliseconds != nil }
    each("site_rtt_seconds", .gauge, "The latest round-trip time to the site.", measured, { [("site", $0.name)] }) {
      ($0.rttMilliseconds ?? 0) / 1_000
    }
    let pairs = dns.names.flatMap { name in
      name.candidates.map { (labels: [("name", name.name), ("site", $0.site)], candidate: $0) }
    }
    each("site_fit", .gauge, "1 while the site meets the requirements of the DNS name.", pairs, \.labels) {
      $0.candidate.health == .fit ? 1 : 0
    }
    each("site_active", .gauge, "1 while the site is the active site for the DNS name.", pairs, \.labels) {
      $0.candidate.active ? 1 : 0
    }
    each("dns_name_served", .gauge, "1 while the name resolves to a healthy site.", dns.names, { [("name", $0.name)] })
    {
      $0.state == .served ? 1 : 0
    }
    if let updates = dns.updates {
      let results = [("ok", updates.sent), ("failed", updates.failed)]
      each(
        "dns_updates_total", .counter, "Dynamic DNS updates (RFC 2136) sent, by result.", results,
        { [("result", $0.0)] }
      ) { $0.1 }
    }
    guard let figures = dns.figures else { return }
    let answers = figures.answers.sorted { $0.key < $1.key }
    each("dns_responses_total", .counter, "DNS responses sent, by response code.", answers, { [("code", $0.key)] }) {
      $0.value
    }
    one("dns_limited_total", .counter, "Queries that the rate limit dropped or truncated.", [], "\(figures.limited)")
    one("dns_ignored_total", .counter, "Packets that were not DNS queries.", [], "\(figures.ignored)")
  }
}
