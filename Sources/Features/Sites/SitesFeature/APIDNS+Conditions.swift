// The conditions of sites and names.

internal import APIModel

extension APIDNS {
  var conditions: [Condition] {
    var found = neededMove.map { [Condition(.nameNeedsMove, .dns, $0)] } ?? []
    found += names.compactMap { name in name.conflict.map { Condition(.nameConflict, .name(name.name), $0) }
    }
    found += names.compactMap { name in name.outage.map { Condition(.nameOutage, .name(name.name), $0) } }
    if let failure = updates?.failure {
      found.append(
        Condition(as: isStandby || updates?.pending == 0 ? .degraded : .critical, .dnsUpdateFailing, .dns, failure))
    }
    found += (recordProblems ?? []).map { Condition(.dnsRecordsUnreliable, .dns, $0) }
    for site in sites {
      if let warning = site.addressWarning {
        found.append(Condition(.siteAddressUnconfirmed, .site(site.name), warning))
      }
      if let problem = site.problem { found.append(Condition(.siteUnhealthy, .site(site.name), problem)) }
      if let absence = site.absence {
        found.append(Condition(.siteUnreachable, .site(site.name), absence))
      } else if let fault = site.fault {
        found.append(Condition(.siteDiffers, .site(site.name), "\(site.title): \(fault)"))
      }
    }
    for name in names where name.outage == nil {
      found += name.candidates.compactMap { candidate in
        name.trouble(of: candidate).map { Condition(.siteUnhealthy, .site(candidate.site), $0) }
      }
      guard name.state == .waiting else { continue }
      found.append(
        Condition(
          .nameWaiting, .name(name.name), "\(name.fullName) is waiting for an active site: \(name.reason)"))
    }
    return Self.folding(found)
  }

  /// Further conditions of one code are only counted, or a site's failure would fill the status with its names.
  private static let maximumSingleCount = 10

  private static func folding(_ all: [Condition]) -> [Condition] {
    var seen: [Condition.Code: Int] = [:]
    return all.compactMap { condition in
      let place = seen[condition.code, default: 0]
      seen[condition.code] = place + 1
      guard place == maximumSingleCount else { return place < maximumSingleCount ? condition : nil }
      var last = condition
      let more = all.count { $0.code == condition.code } - place - 1
      if more > 0 { last.message += "; `afloat dns` shows \(more) more like this" }
      return last
    }
  }
}
