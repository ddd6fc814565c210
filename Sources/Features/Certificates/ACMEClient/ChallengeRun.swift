// The child's part of a dns-01 challenge: it finds the record's place, has the agent publish it, and waits for the name servers.

internal import ACME
internal import Control
internal import Cryptography
internal import DNSClient
internal import Kernel
internal import Primitives

struct ChallengeRun {
  typealias Agent = (ACMEJob.Request) -> ACMEJob.Reply

  /// For the search of the record's place, and for each round of questions. Later questions fail.
  static let longestSearch = TimeSpan.seconds(60)

  let name: String
  let dns: ACMEJob.DNS
  let agent: Agent

  /// Returns when the authority may be asked, or when the record is no longer needed. `proof` is the key authorization.
  func publish(_ proof: String, isProbe: Bool, isNeeded: () -> Bool = { true }) throws(OrderFailure) {
    do {
      let library = try DNSLibrary()
      let place = try locate(library)
      let value = SHA256Digest.of(Array(proof.utf8)).bytes.base64URL
      let record = ChallengeRecord(name: place.name, zone: place.zone.name, value: value)
      _ = try request(.publish(record))
      let deadline = Clock.monotonic + dns.settings.timeout
      var backOff = BackOff(from: .milliseconds(250), to: .seconds(10))
      while true {
        let isLate = Clock.monotonic >= deadline
        let spread = try spread(of: record, in: place.zone, library)
        if spread.isComplete(waitsForUnreachable: !isProbe && !isLate) { break }
        guard isNeeded() else { return }
        if isLate { throw DNSFault(words(spread, record)) }
        Threads.sleep(max(.milliseconds(1), min(backOff.next(), deadline - Clock.monotonic)))
      }
      if !isProbe { Threads.sleep(dns.settings.delay) }
    } catch {
      // The authority has validated nothing.
      throw OrderFailure("\(error)", isCounted: false)
    }
  }

  private func locate(_ library: DNSLibrary) throws -> (name: String, zone: ServedZone) {
    let resolvers =
      dns.settings.resolver.map { [$0] }
      ?? SetupFacts.resolvers(in: String(decoding: (try? Files.read("/etc/resolv.conf")) ?? [], as: UTF8.self))
    let deadline = Clock.monotonic + Self.longestSearch
    let locator = ChallengeLocator(resolvers: resolvers, own: dns.own, asksServers: dns.settings.checks) {
      library.ask($0, until: deadline)
    }
    let host = String(name.withoutWildcard)
    let start = "\(DNSChallenge.label).\(host)"
    let owners = ChallengeLocator.ownersNeedingRecords(for: name).joined(separator: " and ")
    let place = try locator.locate(start)
    if let own = dns.own, place.zone != own || !place.name.hasPrefix(DNSChallenge.label + ".") {
      let first = (try? locator.wildcard(covering: host)).map { "copy the DNS records of \($0) to \(owners), then " }
      throw DNSFault(
        "the ACME challenge record is not delegated to Afloat's name servers "
          + "(\(first ?? "")add the record `\(start). CNAME \(DNSChallenge.label).\(own.name).`)")
    }
    if dns.own == nil, place.name == start, !dns.isUrgent,
      let wildcard = try locator.wildcard(covering: host, in: place.zone)
    {
      throw DNSFault(
        "the challenge's TXT record would stop \(wildcard) from answering for \(host) "
          + (name == host
            ? "(give \(host) its own DNS record, or order the wildcard certificate instead)"
            : "(give \(owners) their own DNS records)"))
    }
    return place
  }

  private func spread(of record: ChallengeRecord, in zone: ServedZone, _ library: DNSLibrary) throws -> ChallengeSpread
  {
    var seen = ChallengeSpread()
    if dns.settings.checks {
      seen = zone.spread(of: record) { library.ask($0, until: Clock.monotonic + Self.longestSearch) }
    } else {
      seen.isConfirmed = true
    }
    guard dns.own != nil else { return seen }
    // The link also knows the nodes without the VIP, and a site behind NAT may not reach its own public address.
    var confirmed = try request(.spread(record.value))
    if confirmed.lacking.isEmpty { confirmed.lacking = seen.lacking }
    return confirmed
  }

  private func request(_ request: ACMEJob.Request) throws -> ChallengeSpread {
    switch agent(request) {
    case .done(let spread): return spread
    case .failed(let cause): throw DNSFault(cause)
    }
  }

  private func words(_ spread: ChallengeSpread, _ record: ChallengeRecord) -> String {
    guard !spread.lacking.isEmpty else {
      return
        "no name server of \(record.zone) responds to this node (allow outgoing port 53, or set acme.dns.check to no)"
    }
    let remedy =
      dns.own == nil
      ? "check the transfers of the DNS zone, or raise acme.dns.timeout"
      : "see `afloat dns`"
    return "the TXT record \(record.name) has not reached \(spread.lacking.prefix(3).joined(separator: ", ")) "
      + "within \(dns.settings.timeout.milliseconds / 1_000) s (\(remedy))"
  }
}
