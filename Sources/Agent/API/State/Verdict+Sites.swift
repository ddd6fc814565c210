// The part of sites in the verdict. Alerts use the same words.

package import APIModel
internal import Control
internal import Settings

extension Verdict {
  static func judgeSites(_ sources: APISources, _ critical: inout [String], _ degraded: inout [String]) {
    guard let dns = sources.dns else { return }
    critical += dns.names.compactMap(\.outage)
    if let failure = dns.updates?.failure {
      if dns.isStandby { degraded.append(failure) } else { critical.append(failure) }
    }
    for site in dns.sites {
      if let words = site.absence ?? site.fault.map({ "\(site.title): \($0)" }) { degraded.append(words) }
    }
    for name in dns.names where name.outage == nil {
      degraded += name.candidates.compactMap(name.trouble)
      if name.state == .waiting { degraded.append("\(name.fullName) waits for an answer: \(name.reason)") }
    }
  }

  /// The site that gets the clients of a pool instead of its servers.
  static func site(standingInFor pool: String, _ sources: APISources) -> String? {
    let names = (sources.configuration.dns?.names ?? []).filter { $0.pools.contains(pool) }.map(\.name)
    return sources.dns?.names.filter { names.contains($0.name) }.compactMap(\.forwardedTo).first
  }
}

extension APIDNS {
  /// Other sites serve all names.
  package var isStandby: Bool { names.allSatisfy { $0.state == .served && $0.site != site } }
}

extension APIDNS.Site {
  package var title: String { isWitness ? "the witness of the sites" : "site \(name)" }

  package var absence: String? {
    state == .silent ? "\(title) is silent\(fault.map { ": \($0)" } ?? "")" : nil
  }
}

extension APIDNS.Name {
  package var outage: String? {
    switch state {
    case .served, .waiting: nil
    case .unknown: "\(fullName) has no answer here: \(reason)"
    case .lastResort: "\(fullName) points to its last resort, since \(reason)"
    case .allDown: "\(fullName) is down, since \(reason)"
    }
  }

  package func trouble(of candidate: APIDNS.Candidate) -> String? {
    candidate.health == .unfit ? "site \(candidate.site) is unfit for \(fullName): \(candidate.cause)" : nil
  }
}

extension APIDNS.Updates {
  package var failure: String? { fault.map { "the name server \(server) takes no updates from here: \($0)" } }
}
