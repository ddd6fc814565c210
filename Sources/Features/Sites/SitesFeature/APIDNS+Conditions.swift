// The conditions of sites and names.

internal import APIModel

extension APIDNS {
  var conditions: [Condition] {
    var found = names.compactMap { name in name.outage.map { Condition(.critical, .nameOutage, .name(name.name), $0) } }
    if let failure = updates?.failure {
      found.append(Condition(isStandby ? .degraded : .critical, .dnsUpdateFailing, .dns, failure))
    }
    for site in sites {
      if let absence = site.absence {
        found.append(Condition(.degraded, .siteUnreachable, .site(site.name), absence))
      } else if let fault = site.fault {
        found.append(Condition(.degraded, .siteDiffers, .site(site.name), "\(site.title): \(fault)"))
      }
    }
    for name in names where name.outage == nil {
      found += name.candidates.compactMap { candidate in
        name.trouble(of: candidate).map { Condition(.degraded, .siteUnhealthy, .site(candidate.site), $0) }
      }
      guard name.state == .waiting else { continue }
      found.append(
        Condition(
          .degraded, .nameWaiting, .name(name.name), "\(name.fullName) is waiting for an active site: \(name.reason)"))
    }
    return found
  }
}
