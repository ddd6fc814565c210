// Judges the names: as a resolver gives them to clients, and as the server of `dns.update` holds them.

internal import Control
internal import Primitives

extension SetupJudge {
  private static let cacheHint = "; a resolver keeps an older answer until its TTL expires"

  func updateServer() -> [SetupFinding] {
    guard let update = dns.update, let server = update.server else { return [] }
    let names = Dictionary(grouping: dns.names) { update.zone(of: $0.fullName) }
    return update.zones.flatMap { findings(ofZone: $0, names[$0] ?? [], at: server) }
  }

  private func findings(ofZone zone: String, _ names: [DNSConfiguration.Name], at server: Endpoint) -> [SetupFinding] {
    let subject = "the server \(server)"
    switch facts[DNSQuestion(zone, .soa, at: server, .tcp)] {
    case .success(let reply) where reply.isAuthoritative && !reply.answers.values(.soa, of: zone).isEmpty: break
    case .success(let reply):
      return [
        .problem(
          "\(subject) is not authoritative for the DNS zone \(zone): it answers \(reply.code)",
          "check the DNS zone's name, and set dns.update.server to its primary server")
      ]
    case .failure(let fault):
      return [
        .problem("\(subject) does not answer over TCP: \(fault)", "check dns.update.server, and open its TCP port")
      ]
    case nil: return []
    }
    return [.ok("\(subject) is authoritative for \(zone)")]
      + names.map { name in
        let remedy =
          "make sure the agents are running, then run `afloat dns` on the active site to check for a failed update"
        switch records(of: name.fullName, at: server, .udp) {
        case .failure(let fault):
          return .problem("\(subject) returned no record for \(name.fullName): \(fault)", remedy)
        case .success(let records):
          guard let place = place(of: records, for: name) else {
            return maybeDynamic(records, for: name)
              ?? .problem(
                "\(subject) has \(Self.words(records)) for \(name.fullName), which is not a site's address", remedy)
          }
          return .ok("\(subject) has a record for \(name.fullName): \(place)")
        }
      }
  }

  /// A resolver shows one site's answer only, so a split or a forgotten name would pass unseen.
  func agreement() -> [SetupFinding] {
    let serving = plan.siteServers.filter {
      (try? facts[DNSQuestion(dns.zone, .soa, at: $0.server, .udp)]?.get())?.isAuthoritative == true
    }
    return dns.names.compactMap { name in
      let said = serving.map { site, server in
        (site: site, answer: records(of: name.fullName, at: server, .udp).map(Self.words))
      }
      for case (let site, .failure(let fault)) in said {
        return .problem(
          "site \(site) has no answer for \(name.fullName): \(fault)",
          "configure the same DNS names on all sites, and run `afloat dns` on the failing site")
      }
      let answers = said.compactMap { site, answer in (try? answer.get()).map { (site: site, words: $0) } }
      guard Set(answers.map(\.words)).count > 1 else { return nil }
      return .problem(
        "the sites disagree on \(name.fullName): "
          + answers.map { "\($0.site) says \($0.words)" }.joined(separator: ", "),
        "open UDP port \(dns.linkPort) between the sites, and give them the same dns.key; run `afloat dns` to check the link"
      )
    }
  }

  func resolution() -> [SetupFinding] {
    let resolver: Endpoint
    do { resolver = try facts.resolver.get() } catch {
      return [.problem(error.description, "check dns.zone, or name another resolver with --resolver ADDRESS")]
    }
    guard plan.mode != .delegation || facts.isDelegated(dns.zone) else {
      return [.note("name lookups are skipped until the DNS zone is delegated, to avoid negative caching")]
    }
    let isHosted: Bool = plan.mode == .healthChecks || dns.update?.provider?.kind == .cloudflare
    var findings: [SetupFinding] = []
    for name in dns.names {
      findings.append(isHosted ? hosted(name, resolver) : answer(name, resolver))
      if plan.mode != .healthChecks && name.alias != name.fullName { findings.append(alias(name, resolver)) }
      findings += name.bare.map { bare($0, resolver) }
      findings += hosts(of: name, resolver)
      findings += displaced(by: name, resolver)
    }
    return findings
  }

  private func hosts(of name: DNSConfiguration.Name, _ resolver: Endpoint) -> [SetupFinding] {
    [("primary", name.primary), ("last_resort", name.lastResort)].compactMap { key, target in
      guard let host = target?.host, (try? records(of: host, at: resolver, .resolver).get())?.addresses.isEmpty != false
      else { return nil }
      return .problem("\(host), the `\(key)` host of \(name.fullName), does not resolve", "check \(key)")
    }
  }

  /// An update owns all address records of a name. Cloudflare's proxy answers with addresses that are no records.
  private func displaced(by name: DNSConfiguration.Name, _ resolver: Endpoint) -> [SetupFinding] {
    guard plan.mode == .update, dns.update?.provider?.kind != .cloudflare else { return [] }
    let written = dns.fixedSites.flatMap(\.addresses).map { DNSRecord(name.fullName, $0).type }
    let found = (try? records(of: name.fullName, at: resolver, .resolver).get()) ?? []
    let lost = found.filter {
      $0.name == name.fullName && !written.contains($0.type) && name.lastResort?.words.contains($0.value) != true
    }
    return Set(lost.map { "\($0.type.rawValue) \($0.value)" }).sorted().map {
      .note("the next update of \(name.fullName) deletes its record \($0), since no site has one of that type")
    }
  }

  /// A resolver asks only one of the parent's servers, and another may still have the old record.
  private func staleServer(for name: DNSConfiguration.Name) -> String? {
    ((try? facts.parent?.get())?.servers ?? []).first { server in
      server.addresses.contains { address in
        let reply = try? facts[DNSQuestion(name.alias, .a, at: SetupFacts.server(address), .udp)]?.get()
        return reply?.isAuthoritative == true && reply?.answers.values(.a, of: name.alias).isEmpty == false
      }
    }?.name
  }

  private func answer(_ name: DNSConfiguration.Name, _ resolver: Endpoint) -> SetupFinding {
    let remedy = "fix the problems above, and run `afloat dns` on each site" + Self.cacheHint
    switch records(of: name.fullName, at: resolver, .resolver) {
    case .failure(let fault): return .problem("\(name.fullName) does not resolve: \(fault)", remedy)
    case .success(let records):
      guard let place = place(of: records, for: name) else {
        return maybeDynamic(records, for: name)
          ?? .problem("\(name.fullName) resolves to \(Self.words(records)), which is not a site's address", remedy)
      }
      guard !records.addresses.isEmpty else {
        return .problem("\(name.fullName) points to \(place), which has no address", "check last_resort")
      }
      return .ok("\(name.fullName) resolves to \(place)")
    }
  }

  /// A DNS host may answer with the addresses of its own proxies, so a foreign address is no fault.
  private func hosted(_ name: DNSConfiguration.Name, _ resolver: Endpoint) -> SetupFinding {
    switch records(of: name.alias, at: resolver, .resolver) {
    case .failure(let fault):
      return .problem(
        "\(name.alias) does not resolve: \(fault)",
        (plan.mode == .healthChecks ? "add failover records at your DNS host" : "run `afloat dns` on the active site")
          + Self.cacheHint)
    case .success(let records) where name.primary != nil: return .ok("\(name.alias) resolves to \(Self.words(records))")
    case .success(let records):
      return place(of: records, for: name).map { .ok("\(name.alias) resolves to \($0)") }
        ?? (dns.failsOverAtHost ? maybeDynamic(records, for: name) : nil)
        ?? .note(
          "\(name.alias) resolves to \(Self.words(records)), which is not a site's address; that is correct only behind a proxy"
        )
    }
  }

  private func alias(_ name: DNSConfiguration.Name, _ resolver: Endpoint) -> SetupFinding {
    let found = records(of: name.alias, at: resolver, .resolver)
    let remedy = "make \(name.alias) a CNAME of \(name.fullName), without other records" + Self.cacheHint
    switch found {
    case .success(let records) where records.contains { $0.type == .cname && $0.value == name.fullName }:
      guard let stale = staleServer(for: name) else { return .ok("\(name.alias) is a CNAME of \(name.fullName)") }
      return .problem(
        "the name server \(stale) still has an address for \(name.alias) instead of the CNAME",
        "trigger a zone transfer from its primary")
    case .success(let records):
      let target = records.values(.cname, of: name.alias).first ?? Self.words(records)
      return .problem("\(name.alias) points to \(target), so it does not fail over", remedy)
    case .failure(let fault): return .problem("\(name.alias) does not resolve: \(fault)", remedy)
    }
  }

  private func bare(_ domain: String, _ resolver: Endpoint) -> SetupFinding {
    let wanted = dns.fixedSites.flatMap(\.addresses)
    let remedy = "set the A and AAAA records of \(domain) to exactly \(Self.list(wanted))" + Self.cacheHint
    switch records(of: domain, at: resolver, .resolver) {
    case .success(let records) where Set(records.addresses) == Set(wanted):
      return .ok("\(domain) has the addresses of all sites")
    case .success(let records):
      return .problem("\(domain) resolves to \(Self.words(records)), which differs from the sites' addresses", remedy)
    case .failure(let fault): return .problem("\(domain) does not resolve: \(fault)", remedy)
    }
  }

  /// The addresses and CNAMEs of the answers for both families. A success is never empty.
  private func records(of name: String, at server: Endpoint, _ way: DNSQuestion.Way) -> Result<[DNSRecord], DNSFault> {
    var records: [DNSRecord] = []
    var cause = "the name has no A or AAAA record"
    for question in SetupFacts.addressQuestions(name, at: server, way) {
      switch facts[question] {
      case .success(let reply):
        // A server without the CNAME's zone may refuse the rest of the chain.
        guard reply.isDefinite || !reply.answers.isEmpty else {
          return .failure(DNSFault("the answer is \(reply.code)"))
        }
        if reply.code == .noSuchName { cause = "the answer is \(reply.code)" }
        records += reply.answers
      case .failure(let fault): return .failure(fault)
      case nil: break
      }
    }
    return records.isEmpty ? .failure(DNSFault(cause)) : .success(records)
  }

  /// Only the agents know the address of a dynamic site.
  private func maybeDynamic(_ records: [DNSRecord], for name: DNSConfiguration.Name) -> SetupFinding? {
    guard let site = dns.dynamicSite, Set(records.addresses).count == 1 else { return nil }
    return .note(
      "\(name.fullName) points to \(Self.words(records)); that is correct only if `afloat dns` shows this address for \(site)"
    )
  }

  /// The site or the last resort that `records` name; nil if they name anything else.
  private func place(of records: [DNSRecord], for name: DNSConfiguration.Name) -> String? {
    var spare: [IPAddress] = []
    switch name.lastResort {
    case .host(let host) where records.contains { $0.type == .cname && $0.value == DNSName.plain(host) }:
      return "the last resort \(host)"
    case .addresses(let addresses): spare = addresses
    default: break
    }
    let found = Set(records.addresses)
    guard !found.isEmpty, found.isSubset(of: dns.sites.flatMap(\.addresses) + spare) else { return nil }
    let sites = dns.sites.filter { !found.isDisjoint(with: $0.addresses) }.map(\.name)
    return "\(Self.list(found)) (\(sites.isEmpty ? "the last resort" : Self.list(sites)))"
  }

  private static func words(_ records: [DNSRecord]) -> String {
    records.addresses.isEmpty ? list(records.map(\.value)) : list(records.addresses)
  }
}
